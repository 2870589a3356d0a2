import type { FollowUp, Settlement, SettleResult, Verdict } from "../../src/broker.ts";
import { hasUnseen } from "../kit/messages.ts";
import { append, takeAppended } from "./appends.ts";
import { endCancelled, setStopping } from "./cancel.ts";
import { dueTime } from "./clock.ts";
import { forgetIfFollowed, type KeptDone, keepDone, type LastText, rememberEnded, trimDone } from "./done.ts";
import { hadMailbox, holdsId, seqOf, startWindow } from "./ids.ts";
import { callAfterAck, callNext } from "./keys.ts";
import { endLease, findLease, keepHeld } from "./leases.ts";
import { blame } from "./oversized.ts";
import { putRecords } from "./records.ts";
import { closeMailbox, sendMessages, storeWait } from "./signals.ts";
import type { Tables } from "./statements.ts";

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

/** The results of a request's settlements. */
interface SettleOutcome {
  readonly results: readonly SettleResult[];
  /** The numbers of the queues that have new jobs to claim. */
  readonly news: readonly number[];
}

/** Stores the job of a verdict. Returns the number of its queue if that has a new job now. */
export type AddFollowUp = (tables: Tables, followUp: FollowUp, now: number) => number | undefined;

/** Applies each verdict whose delivery is held, and remembers it. Call within a transaction. */
export function settleAll(
  tables: Tables,
  settlements: readonly Settlement[],
  now: number,
  addFollowUp: AddFollowUp,
): SettleOutcome {
  const { sql, queue } = tables;
  const leases = new Map<string, LeaseAtWork | undefined>();
  const news: number[] = [];
  let done: KeptDone | undefined;

  const commit = ({ delivery, verdict }: Settlement, result: SettleResult): SettleResult => {
    if (verdict.writes !== undefined) putRecords(tables, verdict.writes, now);
    for (const followUp of verdict.enqueue ?? []) {
      const added = addFollowUp(tables, followUp, now);
      if (added !== undefined) news.push(added);
    }
    if (verdict.messages !== undefined) sendMessages(tables, delivery.id, verdict.messages);
    return result;
  };
  const settle = (settlement: Settlement): SettleResult => {
    const { delivery, verdict } = settlement;
    const lease = leases.has(delivery.leaseId)
      ? leases.get(delivery.leaseId)
      : open(tables, delivery.leaseId, leases);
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
    const row = mayHaveMailbox && verdict.seen !== undefined ? sql.mailboxOf.get(seq) : undefined;
    const result = hasUnseen(verdict, row && sql.mailboxes.signalsOf(row)) ? "unseen" : "done";
    if (result === "unseen" && verdict.kind !== "save") return result;
    if (verdict.kind === "save" && verdict.isAppended) {
      append(sql, seq, verdict.saved);
      lease.mayHaveAppends = true;
      return commit(settlement, result);
    }
    const saved = verdict.isAppended ? undefined : verdict.saved;
    const isKept = verdict.kind !== "ack" || verdict.keep !== undefined;
    let added = (verdict.isAppended && isKept && verdict.saved) || "";
    if (lease.mayHaveAppends) {
      if (isKept && (saved === undefined || verdict.kind === "save"))
        added = (takeAppended(sql, seq) ?? "") + added;
      else sql.forgetAppended.run(seq);
    }
    // These write the job's row anyway, and a Durable Object pays for each write.
    const takesText = verdict.kind === "retry" || verdict.kind === "ack";
    const text: LastText = [saved ?? null, added || null];
    if (added !== "" && !takesText) sql.saveAppended.run(added, seq);
    if (verdict.kind === "save") {
      sql.saveNewer.run(verdict.saved, seq);
      return commit(settlement, result);
    }
    if (saved !== undefined && !takesText) sql.save.run(saved, seq);
    lease.held.delete(seq);
    lease.touched = true;
    const hasEnded = verdict.kind === "ack" || verdict.kind === "dead";
    if (hasEnded && holdsId(delivery)) startWindow(tables, seq, now, verdict.keepIdMs);
    if (verdict.kind === "dead") sql.groups.count(sql.look.get(seq), "dead");
    if (verdict.kind === "ack" && verdict.member !== undefined)
      sql.groups.count(sql.look.get(seq), verdict.member);
    switch (verdict.kind) {
      case "ack": {
        const { keep } = verdict;
        const ended = mayHaveMailbox ? closeMailbox(tables, seq, now) : undefined;
        if (keep === undefined) rememberEnded(tables, ended, now);
        else done = keepDone(tables, seq, keep, text, ended, now, done);
        sql.remove.run(seq);
        if (keep !== undefined || mayHaveMailbox) forgetIfFollowed(tables, delivery);
        if (delivery.key !== undefined) callAfterAck(tables, delivery.key, now);
        break;
      }
      case "release":
        sql.release.run(seq);
        news.push(queue);
        break;
      default:
        // With the rule `ordered`, a job keeps its turn while it waits for its retry.
        if (delivery.key !== undefined && !tables.state.rules.perKey?.ordered)
          if (verdict.kind === "dead" || !verdict.keepsTurn) sql.endTurn.run(seq);
        if (move(tables, seq, verdict, text, mayHaveMailbox, now)) news.push(queue);
        if (delivery.key !== undefined) callNext(tables, delivery.key, now);
    }
    return commit(settlement, result);
  };
  const results = settlements.map((settlement) => {
    try {
      return settle(settlement);
    } catch (error) {
      throw blame(error, () => settlement);
    }
  });

  for (const lease of leases.values()) {
    if (lease?.held === undefined || !lease.touched) continue;
    // With cancelled jobs the lease goes on, so that renewals can report them.
    if (lease.held.size === 0 && lease.stopping.length === 0) endLease(tables, lease.n, [], now);
    else keepHeld(tables, lease.n, [...lease.held]);
  }
  if (done !== undefined) trimDone(tables, done, now);
  return { results, news };
}

function open(
  tables: Tables,
  id: string,
  leases: Map<string, LeaseAtWork | undefined>,
): LeaseAtWork | undefined {
  const row = findLease(tables, id);
  const lease = row && { ...row, held: row.held && new Set(row.held), touched: false };
  leases.set(id, lease);
  return lease;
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
