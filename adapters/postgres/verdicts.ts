/**
 * Turns settlements into the arguments of the database's function `exchange`.
 *
 * @module
 */
import type { ExchangeRequest, FollowUp, Settlement } from "../../src/broker.ts";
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

/** Adds a plain ack to those of its lease. Returns false for any other settlement. */
export function addAck(acks: Acks[], { delivery, verdict }: Settlement, position: number): boolean {
  if (verdict.kind !== "ack" || verdict.keep !== undefined || verdict.enqueue !== undefined) return false;
  if (verdict.member !== undefined && verdict.member !== "done") return false;
  if (verdict.messages !== undefined) return false;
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
  if (!settle.every(({ verdict }) => verdict.kind === "save" && verdict.isAppended)) return undefined;
  return {
    leases: [...new Set(settle.map(({ delivery }) => delivery.leaseId))],
    parts: settle.map(({ delivery, verdict }) => [delivery.token, verdict.saved, delivery.leaseId]),
  };
}

/** Returns a settlement as the database's function `settle` reads it. */
export function verdictOf({ delivery, verdict }: Settlement, bodies: Bodies): object {
  const { kind, saved } = verdict;
  const common = { lease: delivery.leaseId, place: delivery.token, kind, saved };
  switch (verdict.kind) {
    case "ack":
      return {
        ...common,
        keep: verdict.keep && { ...verdict.keep, forMs: wholeMs(verdict.keep.forMs) },
        // The database counts any other ack of a member as done.
        member: verdict.member === "done" ? undefined : verdict.member,
        enqueue: verdict.enqueue?.map((next) => followUpOf(next, bodies)),
        messages: verdict.messages,
      };
    case "retry":
      return {
        ...common,
        delay: wholeMs(verdict.delayMs),
        free: verdict.isFree ? 1 : 0,
        wait: verdict.wait,
        enqueue: verdict.enqueue?.map((child) => followUpOf(child, bodies)),
        messages: verdict.messages,
        error: storable(verdict.error),
      };
    case "dead":
      return {
        ...common,
        attempts: verdict.attempts,
        error: storable(verdict.error),
        messages: verdict.messages,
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
    jobs: bodies.add([job], dedupeWindowMs),
    opens: job.opens && groupRow(job.opens, bodies),
    ...(group && { group: group.id, size: group.size, rememberMs: REMEMBER_GROUP_MS }),
  };
}

/** Postgres cannot store the character NUL in a text. */
export function storable(text: string | undefined): string | undefined {
  return text?.replaceAll("\0", "\uFFFD");
}
