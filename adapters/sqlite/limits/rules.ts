/**
 * The rules and pauses of a whole queue. `keys.ts` has the rules for the jobs of a key.
 *
 * @module
 */
import type { Delivery, QueueRules } from "../../../src/broker.ts";
import { willBeDropped } from "../../kit/expiry.ts";
import { roomFor, underNewRate, withDeliveries } from "../../kit/rate.ts";
import { UNTIL_RESUME } from "../state.ts";
import type { Tables } from "../tables/statements.ts";
import { applyNewRate, callAll } from "./keys.ts";
import { nextUrgentAt } from "./urgent.ts";

/** Stores the rules that a worker brought, if they are new. */
export function setRules(tables: Tables, rules: QueueRules, now: number): void {
  const { sql, queue, state } = tables;
  const text = JSON.stringify(rules);
  if (text === JSON.stringify(state.rules)) return;
  sql.setRules.run(text === "{}" ? null : text, queue);
  if (rules.rate !== undefined) {
    sql.setRecent.run(JSON.stringify(underNewRate(rules.rate, state.recent, now)), queue);
  }
  tables.reread();
  applyNewRate(tables, sql.paced.all(queue), now);
  callAll(tables, now);
  tables.hasNews = true;
}

/** Pauses a queue for a time, or until a resume. A pause that ends later stays. */
export function pauseQueue({ sql, queue, state }: Tables, forMs: number | undefined, now: number): void {
  const until = forMs === undefined ? Infinity : now + forMs;
  if (until > state.pausedUntil) sql.setPaused.run(until === Infinity ? UNTIL_RESUME : until, queue);
}

/** Returns how many more jobs the queue's rules allow now and, if none, when to try again. */
export function roomOf({ sql, queue, state }: Tables, now: number): { room: number; nextAt: number } {
  const { running, rate } = state.rules;
  const byRate = rate === undefined ? { room: Infinity, nextAt: now } : roomFor(rate, state.recent, now);
  if (running === undefined) return byRate;
  const { jobs, stopping } = sql.held.get(queue) ?? {};
  const held = Number(jobs) + Number(stopping);
  if (held < running) return { room: Math.min(byRate.room, running - held), nextAt: byRate.nextAt };
  return { room: 0, nextAt: Number(sql.nextEnd.get(queue)?.until ?? Infinity) };
}

/** Call when jobs were claimed, so that they count for the queue's rate. */
export function countDeliveries({ sql, queue, state }: Tables, jobs: readonly Delivery[], now: number): void {
  const { rate } = state.rules;
  if (rate === undefined) return;
  const starting = jobs.filter((job) => !willBeDropped(job, now));
  state.recent = withDeliveries(rate, state.recent, starting.length, now);
  sql.setRecent.run(JSON.stringify(state.recent), queue);
}

/**
 * Returns when a claim can find one of the present jobs, in Unix milliseconds. The time may have passed.
 * Returns undefined if there is no such job, or the queue is paused until a resume.
 */
export function nextClaimAt(tables: Tables, now: number): number | undefined {
  const { sql, queue, state } = tables;
  if (state.pausedUntil === Infinity) return undefined;
  let jobAt = now;
  if (sql.anyReady.get(queue) === undefined) {
    const dueAt = sql.nextDue.get(queue)?.due_at ?? Infinity;
    jobAt = Math.min(Number(dueAt), Number(sql.nextEnd.get(queue)?.until ?? Infinity));
  }
  const { room, nextAt } = roomOf(tables, now);
  const allowedAt = Math.min(Math.max(jobAt, room > 0 ? 0 : nextAt), nextUrgentAt(tables, now));
  const next = Math.max(allowedAt, state.pausedUntil);
  return next === Infinity ? undefined : next;
}
