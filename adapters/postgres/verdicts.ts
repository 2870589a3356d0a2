/**
 * Turns settlements into the arguments of the database's function `exchange`.
 *
 * @module
 */
import type { Commit, ExchangeRequest, FollowUp, Settlement } from "../../src/broker.ts";
import { seenBy } from "../kit/messages.ts";
import { REMEMBER_GROUP_MS } from "../kit/remembered.ts";
import { groupRow } from "./groups.ts";
import { type Bodies, wholeMs } from "./jobs.ts";

/** Acks of one lease. They travel together, as the places of their jobs. */
export interface Acks {
  readonly leaseId: string;
  readonly places: string[];
  /** Their indices in the request. */
  readonly positions: number[];
}

function commits({ writes, enqueue, messages }: Commit<FollowUp>): boolean {
  return (writes ?? enqueue ?? messages) !== undefined;
}

/** Adds a plain ack to those of its lease. Returns false for any other settlement. */
export function addAck(acks: Acks[], { delivery, verdict }: Settlement, position: number): boolean {
  if (verdict.kind !== "ack" || verdict.keep !== undefined || commits(verdict)) return false;
  if (verdict.member !== undefined && verdict.member !== "done") return false;
  if ((verdict.keepIdMs ?? verdict.seen) !== undefined || verdict.continues) return false;
  const { leaseId, token } = delivery;
  let group = acks.at(-1);
  if (group?.leaseId !== leaseId) group = acks.find((one) => one.leaseId === leaseId);
  if (group === undefined) {
    group = { leaseId, places: [], positions: [] };
    acks.push(group);
  }
  group.places.push(token);
  group.positions.push(position);
  return true;
}

/** Returns the arguments of `eddy.append`, if the request does nothing but append. */
export function appendsOf({ settle, renew, claim, remember, history }: ExchangeRequest): object | undefined {
  if (settle.length === 0 || renew.length > 0 || claim || history || remember !== undefined) return undefined;
  if (!settle.every(({ verdict }) => verdict.kind === "save" && verdict.isAppended && !commits(verdict)))
    return undefined;
  return {
    leases: [...new Set(settle.map(({ delivery }) => delivery.leaseId))],
    parts: settle.map(({ delivery, verdict }) => [
      delivery.token,
      verdict.saved,
      delivery.leaseId,
      verdict.seen,
      verdict.continues || undefined,
    ]),
  };
}

/** Returns the fields that make the database check for unseen signals. */
export function seenOf({ verdict }: Settlement): object | undefined {
  const seen = seenBy(verdict);
  return seen === undefined ? undefined : { seen, ends: verdict.kind !== "save" || undefined };
}

/** Returns a settlement as the database's function `settle` reads it. */
export function verdictArgumentOf({ delivery, verdict }: Settlement, bodies: Bodies): object {
  const { kind, saved, writes, messages } = verdict;
  const enqueue = verdict.enqueue?.map((next) => followUpOf(next, bodies));
  const { leaseId: lease, token: place } = delivery;
  const continues = verdict.continues || undefined;
  const common = { lease, place, kind, saved, continues, writes, enqueue, messages };
  switch (verdict.kind) {
    case "ack":
      return {
        ...common,
        keep: verdict.keep && { ...verdict.keep, forMs: wholeMs(verdict.keep.forMs) },
        // The database counts any other ack of a member as done.
        member: verdict.member === "done" ? undefined : verdict.member,
        keepIdMs: verdict.keepIdMs && wholeMs(verdict.keepIdMs),
      };
    case "retry":
      return {
        ...common,
        delay: wholeMs(verdict.delayMs),
        free: verdict.isFree ? 1 : 0,
        turn: verdict.keepsTurn || undefined,
        wait: verdict.wait,
        error: storable(verdict.error),
      };
    case "dead":
      return {
        ...common,
        attempts: verdict.attempts,
        error: storable(verdict.error),
        keepIdMs: verdict.keepIdMs && wholeMs(verdict.keepIdMs),
      };
    case "save":
      return { ...common, append: verdict.isAppended || undefined };
    default:
      return common;
  }
}

function followUpOf({ queue, job, dedupeWindowMs, group }: FollowUp, bodies: Bodies): object {
  return {
    queue,
    jobs: bodies.addFollowUps([job], dedupeWindowMs),
    opens: job.opens && groupRow(job.opens, bodies),
    ...(group && { group: group.id, size: group.size, rememberMs: REMEMBER_GROUP_MS }),
  };
}

/** Postgres cannot store the character NUL in a text. */
export function storable(text: string | undefined): string | undefined {
  return text?.replaceAll("\0", "\uFFFD");
}
