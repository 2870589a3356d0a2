import type { ClaimReply, ClaimRequest, Delivery } from "../../../src/broker.ts";
import { markExpired } from "../../kit/expiry.ts";
import { type PerLevel, type Share, shareOut } from "../../kit/levels.ts";
import type { SqlRow } from "../connection/driver.ts";
import { callIfFirst, callNext, countTurn, withinKeyLimits } from "../limits/keys.ts";
import { countDeliveries, nextClaimAt, roomOf } from "../limits/rules.ts";
import { takeUrgent } from "../limits/urgent.ts";
import { deliveryOf } from "../tables/rows.ts";
import type { Tables } from "../tables/statements.ts";
import { extendLease, findLease, forgetLeases, jobRows, startLease, takeBackRunOut } from "./leases.ts";

/**
 * The most jobs that one claim moves when they are due or when their lease has expired. More than the largest
 * batch.
 */
const MOVES_PER_CLAIM = 1000;
/**
 * The most bytes of bodies in one claim, except that one job is always allowed. They are all in memory at
 * once, in several copies, and a Durable Object has only 128 MB.
 */
const BYTES_PER_CLAIM = 16 * 1024 * 1024;
/**
 * The number of bodies that are measured first. It doubles each time, so that few large bodies are measured
 * in vain.
 */
const FIRST_MEASURED = 16;

/**
 * Claims jobs, or returns the same jobs if the claim is sent again. Call within a transaction. `isSpent` is
 * true if a claim with this id returned nothing before, so this one must return nothing too.
 */
export function claimJobs(
  tables: Tables,
  request: ClaimRequest,
  now: number,
  leaseMs: number,
  isSpent: boolean,
): ClaimReply {
  const { leaseId, max } = request;
  const known = findLease(tables, leaseId);
  const toDelivery = (row: SqlRow): Delivery => deliveryOf(tables.sql.mailboxes.withSignals(row), leaseId);
  let deliveries: Delivery[] = [];
  if (known !== undefined) {
    if (!known.ended && known.held !== undefined) {
      extendLease(tables, leaseId, now + leaseMs);
      deliveries = jobRows(tables, known.held).map(toDelivery);
    }
  } else if (tables.state.pausedUntil <= now && !isSpent) {
    takeBackRunOut(tables, now, MOVES_PER_CLAIM, BYTES_PER_CLAIM);
    moveDue(tables, now);
    const maxBytes = Math.min(request.maxBytes ?? BYTES_PER_CLAIM, BYTES_PER_CLAIM);
    const urgent = takeUrgent(tables, now);
    const rows = urgent ? [urgent] : takeAll(tables, Math.min(max, roomOf(tables, now).room), maxBytes, now);
    if (rows.length > 0) {
      deliveries = rows.map(toDelivery);
      if (!urgent) countDeliveries(tables, deliveries, now);
      // Do this first, because it makes room for the new lease.
      forgetLeases(tables, now);
      startLease(
        tables,
        leaseId,
        rows.map((row) => Number(row.seq)),
        now + leaseMs,
      );
    }
  }
  if (tables.state.rules.rate !== undefined) deliveries = markExpired(deliveries, now);
  const nextAt = deliveries.length < max ? nextClaimAt(tables, now) : undefined;
  return { deliveries, nextDueMs: nextAt === undefined ? undefined : Math.max(0, nextAt - now) };
}

/** Moves due jobs to the end of their level or to the line of their key, in the order of their due times. */
function moveDue(tables: Tables, now: number): void {
  const { sql, queue } = tables;
  let bytes = 0;
  for (const row of sql.dueRows.all(queue, now, MOVES_PER_CLAIM)) {
    bytes += Number(callIfFirst(tables, sql.becomeReady.get(Number(row.seq)), now)?.bytes ?? 0);
    if (bytes >= BYTES_PER_CLAIM) return;
  }
}

/** Jobs that a claim has taken, with the bytes of their bodies. */
interface Taken {
  readonly rows: SqlRow[];
  bytes: number;
}

/**
 * Takes the first jobs, high level first. Then the next jobs of their keys are ready, behind all others. So
 * this goes on until it has `max` jobs or none are ready.
 */
function takeAll(tables: Tables, max: number, maxBytes: number, now: number): SqlRow[] {
  const taken: Taken = { rows: [], bytes: 0 };
  let isMore = max > 0;
  while (isMore) {
    const from = taken.rows.length;
    take(tables, max, maxBytes, taken);
    const held = taken.rows.splice(from);
    const allowed = withinKeyLimits(tables, held);
    taken.rows.push(...allowed);
    isMore = allowed.length < held.length;
    const keys = new Set<string>();
    for (const { key } of allowed) {
      if (typeof key !== "string") continue;
      countTurn(tables, key, now);
      // A key has several ready jobs if some came back. Its next job follows the last of them.
      keys.delete(key);
      keys.add(key);
    }
    for (const key of keys) if (callNext(tables, key, now)) isMore = taken.rows.length < max;
  }
  return taken.rows.sort((a, b) => Number(a.level) - Number(b.level) || Number(a.seq) - Number(b.seq));
}

/** Takes the first jobs of each level, up to its share. */
function take(tables: Tables, max: number, maxBytes: number, taken: Taken): void {
  const { sql, queue, state } = tables;
  const most = max - taken.rows.length;
  const left = maxBytes - taken.bytes;
  const isFirst = taken.rows.length === 0;
  // One job is always allowed, so its size does not matter.
  const firsts = (level: number) =>
    isFirst && max === 1 ? sql.firstReady.all(queue, level, 1) : firstOf(tables, level, most, left);
  const ready = [firsts(0), firsts(1), firsts(2)] as const;
  const sizes = [ready[0].map(bytesOf), ready[1].map(bytesOf), ready[2].map(bytesOf)] as const;
  const { passed } = state;
  const share = shareWithin(most, left, sizes, passed, isFirst ? 1 : 0);
  if (share.passed[1] !== passed[1] || share.passed[2] !== passed[2]) {
    sql.setPassed.run(share.passed[1], share.passed[2], queue);
    state.passed = share.passed;
  }
  taken.bytes += bytesIn(share, sizes);
  for (const [level, rows] of ready.entries()) {
    const last = rows[(share.take[level] ?? 0) - 1]?.seq;
    if (last !== undefined) taken.rows.push(...sql.hold.all(queue, level, Number(last)));
  }
}

/** Returns the first jobs of a level with their sizes: `max`, or fewer if their bodies exceed `maxBytes`. */
function firstOf({ sql, queue }: Tables, level: number, max: number, maxBytes: number): SqlRow[] {
  const found: SqlRow[] = [];
  let bytes = 0;
  let after = Number.MIN_SAFE_INTEGER;
  for (let most = FIRST_MEASURED; found.length < max && bytes <= maxBytes; most *= 2) {
    const wanted = Math.min(most, max - found.length);
    const rows = sql.readyOf.all(queue, level, after, wanted);
    for (const row of rows) {
      found.push(row);
      bytes += bytesOf(row);
      after = Number(row.seq);
    }
    if (rows.length < wanted) break;
  }
  return found;
}

function bytesOf(row: SqlRow): number {
  return Number(row.bytes ?? 0);
}

/** The bytes of each level's first jobs, in order. */
export type WaitingBytes = Readonly<PerLevel<readonly number[]>>;

/**
 * As {@linkcode shareOut}, with at most `mostBytes` of bodies. The first `least` jobs come however large they
 * are.
 */
export function shareWithin(
  max: number,
  mostBytes: number,
  waiting: WaitingBytes,
  before: Readonly<PerLevel<number>>,
  least: 0 | 1 = 1,
): Share {
  const shareOf = (count: number) =>
    shareOut(count, [waiting[0].length, waiting[1].length, waiting[2].length], before);
  const fits = (share: Share) => bytesIn(share, waiting) <= mostBytes;
  const all = shareOf(max);
  if (fits(all)) return all;
  let fitting: number = least;
  let tooMany = max;
  while (tooMany - fitting > 1) {
    const count = Math.floor((fitting + tooMany) / 2);
    if (fits(shareOf(count))) fitting = count;
    else tooMany = count;
  }
  return shareOf(fitting);
}

/** Returns the bytes of a share's jobs. */
function bytesIn({ take }: Share, waiting: WaitingBytes): number {
  let sum = 0;
  for (const [level, bytes] of waiting.entries()) {
    for (const one of bytes.slice(0, take[level])) sum += one;
  }
  return sum;
}
