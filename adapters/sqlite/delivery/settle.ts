import type {
  Delivery,
  FollowUp,
  JobRef,
  Save,
  Settlement,
  SettleResult,
  Verdict,
} from "../../../src/broker.ts";
import { hasUnseen } from "../../kit/messages.ts";
import { endCancelled, setStopping } from "../admin/cancel.ts";
import type { FollowUpResult } from "../enqueue/enqueue.ts";
import { hadMailbox, holdsId, seqOf, startWindow } from "../enqueue/ids.ts";
import { callAfterAck, callNext } from "../limits/keys.ts";
import { closeMailbox, sendMessages, storeWait } from "../messages/signals.ts";
import { append, takeAppended } from "../tables/appends.ts";
import { dueTime } from "../tables/clock.ts";
import {
  forgetIfFollowed,
  type KeptDone,
  keepDone,
  type LastText,
  rememberEnded,
  trimDone,
} from "../tables/done.ts";
import { blame } from "../tables/oversized.ts";
import { putRecords } from "../tables/records.ts";
import type { Tables } from "../tables/statements.ts";
import { endLease, findLease, keepHeld } from "./leases.ts";

/** A lease while a request is settled. */
interface LeaseAtWork {
  readonly n: number;
  readonly ended: boolean;
  /** While the lease is held: its deliveries. After its end: those that were lost, or undefined for all. */
  readonly held: Set<number> | undefined;
  stopping: readonly number[];
  mayHaveAppends: boolean;
  readonly isSignalled: boolean;
  touched: boolean;
}

/** A request while it is settled. */
interface RequestAtWork {
  readonly tables: Tables;
  readonly now: number;
  readonly addFollowUp: AddFollowUp;
  readonly leases: Map<string, LeaseAtWork | undefined>;
  readonly news: number[];
  readonly duplicates: JobRef[];
  done: KeptDone | undefined;
}

/** The results of a request's settlements. */
interface SettleOutcome {
  readonly results: readonly SettleResult[];
  /** The numbers of the queues that have new jobs to claim. */
  readonly news: readonly number[];
  /** The follow-ups that were plain duplicates. */
  readonly duplicates: readonly JobRef[];
}

/** Stores the job of a verdict. */
export type AddFollowUp = (tables: Tables, followUp: FollowUp, now: number) => FollowUpResult;

/** Applies each verdict whose delivery is held, and remembers it. Call within a transaction. */
export function settleAll(
  tables: Tables,
  settlements: readonly Settlement[],
  now: number,
  addFollowUp: AddFollowUp,
): SettleOutcome {
  const work: RequestAtWork = {
    tables,
    now,
    addFollowUp,
    leases: new Map(),
    news: [],
    duplicates: [],
    done: undefined,
  };
  const results = settlements.map((settlement) => {
    try {
      return settle(work, settlement);
    } catch (error) {
      throw blame(error, () => settlement);
    }
  });

  const { leases, news, duplicates, done } = work;
  for (const lease of leases.values()) {
    if (lease?.held === undefined || !lease.touched) continue;
    // With cancelled jobs the lease goes on, so that renewals can report them.
    if (lease.held.size === 0 && lease.stopping.length === 0) endLease(tables, lease.n, [], now);
    else keepHeld(tables, lease.n, [...lease.held]);
  }
  if (done !== undefined) trimDone(tables, done, now);
  return { results, news, duplicates };
}

function settle(work: RequestAtWork, settlement: Settlement): SettleResult {
  const { tables, now } = work;
  const { delivery, verdict } = settlement;
  const lease = leaseOf(work, delivery.leaseId);
  if (lease === undefined) return "lost";
  const seq = seqOf(delivery);
  if (lease.ended) return lease.held === undefined || lease.held.has(seq) ? "lost" : "done";
  if (verdict.kind !== "save" && lease.stopping.includes(seq)) {
    lease.stopping = lease.stopping.filter((other) => other !== seq);
    lease.touched = true;
    setStopping(tables, lease.n, lease.stopping);
    endCancelled(tables, seq, now);
  }
  // The lease is held but the delivery is not, so it was settled before, or cancelled.
  if (lease.held === undefined || !lease.held.has(seq)) return "done";
  const mayHaveMailbox = lease.isSignalled || hadMailbox(delivery);
  const result = mayHaveMailbox && missesSignals(tables, seq, verdict) ? "unseen" : "done";
  if (verdict.kind === "save") save(tables, lease, seq, verdict);
  else if (result === "unseen") return result;
  else {
    const text = lastText(tables, lease, seq, verdict);
    lease.held.delete(seq);
    lease.touched = true;
    noteEnd(work, delivery, seq, verdict);
    if (verdict.kind === "ack") ack(work, delivery, seq, verdict, text, mayHaveMailbox);
    else giveBack(work, delivery, seq, verdict, text, mayHaveMailbox);
  }
  commit(work, settlement);
  return result;
}

function leaseOf({ tables, leases }: RequestAtWork, id: string): LeaseAtWork | undefined {
  if (leases.has(id)) return leases.get(id);
  const row = findLease(tables, id);
  const lease = row && { ...row, held: row.held && new Set(row.held), touched: false };
  leases.set(id, lease);
  return lease;
}

function missesSignals({ sql }: Tables, seq: number, verdict: Verdict | Save): boolean {
  const row = verdict.seen === undefined ? undefined : sql.mailboxOf.get(seq);
  return hasUnseen(verdict, row && sql.mailboxes.signalsOf(row));
}

function save({ sql }: Tables, lease: LeaseAtWork, seq: number, { saved, isAppended }: Save): void {
  if (isAppended) {
    append(sql, seq, saved);
    lease.mayHaveAppends = true;
    return;
  }
  const added = lease.mayHaveAppends && takeAppended(sql, seq);
  if (added) sql.saveAppended.run(added, seq);
  sql.saveNewer.run(saved, seq);
}

/** Returns the text with which a job leaves its lease. Stores it too, except for a retry or an ack. */
function lastText({ sql }: Tables, lease: LeaseAtWork, seq: number, verdict: Verdict): LastText {
  const saved = verdict.isAppended ? undefined : verdict.saved;
  const isKept = verdict.kind !== "ack" || verdict.keep !== undefined;
  let added = (verdict.isAppended && isKept && verdict.saved) || "";
  if (lease.mayHaveAppends) {
    if (isKept && saved === undefined) added = (takeAppended(sql, seq) ?? "") + added;
    else sql.forgetAppended.run(seq);
  }
  // A retry or an ack writes the job's row anyway, and a Durable Object pays for each write.
  const takesText = verdict.kind === "retry" || verdict.kind === "ack";
  if (added !== "" && !takesText) sql.saveAppended.run(added, seq);
  if (saved !== undefined && !takesText) sql.save.run(saved, seq);
  return [saved ?? null, added || null];
}

/** If the job has ended, starts the window of its id and counts it for its group. */
function noteEnd({ tables, now }: RequestAtWork, delivery: Delivery, seq: number, verdict: Verdict): void {
  const { sql } = tables;
  const hasEnded = verdict.kind === "ack" || verdict.kind === "dead";
  if (hasEnded && holdsId(delivery)) startWindow(tables, seq, now, verdict.keepIdMs);
  if (verdict.kind === "dead") sql.groups.count(sql.look.get(seq), "dead");
  if (verdict.kind === "ack" && verdict.member !== undefined)
    sql.groups.count(sql.look.get(seq), verdict.member);
}

function ack(
  work: RequestAtWork,
  delivery: Delivery,
  seq: number,
  { keep }: Extract<Verdict, { kind: "ack" }>,
  text: LastText,
  mayHaveMailbox: boolean,
): void {
  const { tables, now } = work;
  const ended = mayHaveMailbox ? closeMailbox(tables, seq, now) : undefined;
  if (keep === undefined) rememberEnded(tables, ended, now);
  else work.done = keepDone(tables, seq, keep, text, ended, now, work.done);
  tables.sql.remove.run(seq);
  if (keep !== undefined || mayHaveMailbox) forgetIfFollowed(tables, delivery);
  if (delivery.key !== undefined) callAfterAck(tables, delivery.key, now);
}

/** Releases a job, or makes it a retry or a dead letter. */
function giveBack(
  { tables, now, news }: RequestAtWork,
  delivery: Delivery,
  seq: number,
  verdict: Exclude<Verdict, { kind: "ack" }>,
  text: LastText,
  mayHaveMailbox: boolean,
): void {
  const { sql, queue } = tables;
  if (verdict.kind === "release") {
    sql.release.run(seq);
    news.push(queue);
    return;
  }
  // With the rule `ordered`, a job keeps its turn while it waits for its retry.
  if (delivery.key !== undefined && !tables.state.rules.perKey?.ordered)
    if (verdict.kind === "dead" || !verdict.keepsTurn) sql.endTurn.run(seq);
  if (move(tables, seq, verdict, text, mayHaveMailbox, now)) news.push(queue);
  if (delivery.key !== undefined) callNext(tables, delivery.key, now);
}

/** Stores the records, jobs and messages that travel with a verdict. */
function commit(work: RequestAtWork, { delivery, verdict }: Settlement): void {
  const { tables, now, addFollowUp, news, duplicates } = work;
  if (verdict.writes !== undefined) putRecords(tables, verdict.writes, now);
  for (const followUp of verdict.enqueue ?? []) {
    const added = addFollowUp(tables, followUp, now);
    if (added === "duplicate") duplicates.push({ queue: followUp.queue, id: followUp.job.id });
    else if (added !== undefined) news.push(added);
  }
  if (verdict.messages !== undefined) sendMessages(tables, delivery.id, verdict.messages);
}

/**
 * Moves a job to the end of the ready jobs, the delayed jobs or the dead letters. Returns true if it is ready
 * now.
 */
function move(
  tables: Tables,
  seq: number,
  verdict: Extract<Verdict, { kind: "retry" | "dead" }>,
  text: LastText,
  mayHaveMailbox: boolean,
  now: number,
): boolean {
  const { sql } = tables;
  const error = verdict.error ?? null;
  if (verdict.kind === "dead") {
    sql.bury.run(error, now, verdict.attempts ?? null, seq);
    return false;
  }
  const free = verdict.isFree ? 1 : 0;
  const { isWoken = false, mailbox = null } =
    mayHaveMailbox || verdict.wait !== undefined ? storeWait(tables, seq, verdict.wait) : {};
  const isDelayed = verdict.delayMs > 0 && !isWoken;
  if (isDelayed) {
    const dueAt = dueTime(now, verdict.delayMs);
    sql.retryLater.run(free, error, dueAt, dueAt, ...text, mailbox, seq);
  } else sql.retryNow.run(free, error, ...text, mailbox, seq);
  return !isDelayed;
}

/** True if a verdict stores a finished job, new jobs or records. */
export function addsRows({ verdict }: Settlement): boolean {
  if (verdict.enqueue !== undefined || verdict.writes?.some(({ value }) => value !== undefined)) return true;
  return verdict.kind === "ack" && (verdict.keep ?? verdict.member) !== undefined;
}

/** True if a verdict stores something that may not fit into the database. */
export function needsRoom(settlement: Settlement): boolean {
  const { verdict } = settlement;
  return (verdict.saved ?? verdict.messages) !== undefined || addsRows(settlement);
}

/** Returns the verdicts that a full database takes first. Only an ack may overtake a save of its job. */
export function makingRoom(settlements: readonly Settlement[]): Settlement[] {
  const waiting = new Set(settlements.filter(needsRoom).map(({ delivery }) => seqOf(delivery)));
  return settlements.filter((one) =>
    one.verdict.kind === "ack" ? !needsRoom(one) : !waiting.has(seqOf(one.delivery)),
  );
}

/** Returns the settlement of a job that is not kept when it is done. */
export function withoutKeep({ delivery, verdict }: Settlement): Settlement {
  return { delivery, verdict: verdict.kind === "ack" ? { ...verdict, keep: undefined } : verdict };
}
