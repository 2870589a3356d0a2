/**
 * The signals and waits of one job. Call these functions within a transaction. See `port/signals.ts`.
 *
 * @module
 */

import {
  ENDED_KNOWN_MS,
  type JobMessage,
  MOST_SIGNALS_LENGTH,
  type Signal,
  type SignalResult,
  TOO_LARGE,
  type Wait,
} from "../../../src/broker.ts";
import { ALL_STATES, hasRate } from "../../kit/core.ts";
import { isAwaited, isOverAlready, isUrgent, resultOfSignal, signalsAfter } from "../../kit/messages.ts";
import { type FoundRow, findJob } from "../admin/find.ts";
import { runJobNow } from "../admin/manage.ts";
import type { SqlRow } from "../connection/driver.ts";
import type { Ended } from "../tables/done.ts";
import type { Tables } from "../tables/statements.ts";
import type { StoredWait } from "./mailbox_rows.ts";

export function signalJob(
  tables: Tables,
  id: string,
  signal: Signal,
  now: number,
  reserve?: number,
  unlessDead?: boolean,
): SignalResult {
  const { sql, queue } = tables;
  const found = findJob(tables, id, ALL_STATES, now);
  if (found === undefined) return Number(sql.seen.get(queue, "ended", id)?.until) > now ? "ended" : "unknown";
  if (found.state === "done") return "ended";
  const result = resultOfSignal(
    sql.mailboxes.signalsOf(found.row),
    signal,
    reserve,
    unlessDead && found.state === "dead",
  );
  if (result === "delivered") addSignal(tables, found, signal, now);
  return result;
}

/** Adds a child's answer. It does not read the earlier ones, because a thousand may arrive together. */
export function addAnswer(tables: Tables, found: FoundRow, answer: Signal, now: number): void {
  const fits = tables.sql.mailboxes.charactersOf(found.row, answer) <= 2 * MOST_SIGNALS_LENGTH;
  addSignal(tables, found, fits ? answer : [answer[0], TOO_LARGE], now);
}

function addSignal(tables: Tables, found: FoundRow, signal: Signal, now: number): void {
  const { sql, queue } = tables;
  const { row, state } = found;
  if (state === "held") {
    sql.markSignalled.run(queue, String(row.seq));
    tables.messageNews.held.add(queue);
  }
  if (isUrgent([signal]) && (hasRate(tables.state.rules) || tables.state.hasKeyLimits)) {
    sql.setUrgent.run(1, Number(row.seq));
    tables.hasNews = true;
  }
  if (typeof row.mailbox !== "number") {
    sql.setMailbox.run(sql.mailboxes.add([signal]), Number(row.seq));
    return;
  }
  sql.mailboxes.append(row.mailbox, signal);
  const endsWait = isInRetryDelay(row) && isAwaited(sql.mailboxes.waitOf(row).names, signal[0]);
  if (endsWait && runJobNow(tables, found, now)) tables.hasNews = true;
}

/** False for a job that only its key's rate delays. */
function isInRetryDelay(row: SqlRow): boolean {
  return row.state === "delayed" && row.due_at === row.retry_at;
}

/**
 * Stores the wait of a retry, or its lack of one. `isWoken` is true if a signal has ended the wait already.
 * `mailbox` is a new one, which the caller gives to the job.
 */
export function storeWait(
  { sql }: Tables,
  seq: number,
  wait: Wait | undefined,
): { readonly isWoken?: boolean; readonly mailbox?: number } {
  const row = sql.mailboxOf.get(seq);
  const names = wait?.names ?? [];
  const children = wait?.keepsChildren ? undefined : wait?.children;
  if (typeof row?.mailbox === "number") {
    const signals = wait === undefined ? [] : sql.mailboxes.signalsOf(row);
    const left = wait?.forgets && signalsAfter(wait, signals);
    sql.mailboxes.setWait(row.mailbox, names, children, left);
    if (left && isUrgent(signals) && !isUrgent(left)) sql.setUrgent.run(null, seq);
    return { isWoken: wait !== undefined && isOverAlready(wait, signals) };
  }
  const first = { names, children: children ?? [] };
  return isEmpty(first) ? {} : { mailbox: sql.mailboxes.add([], first) };
}

/** Returns what is still in force of a job's last wait. */
export function waitInForce({ sql }: Tables, row: SqlRow): StoredWait | undefined {
  const { names, children } = sql.mailboxes.waitOf(row);
  const wait = { names: isInRetryDelay(row) ? names : [], children };
  return isEmpty(wait) ? undefined : wait;
}

function isEmpty({ names, children }: StoredWait): boolean {
  return names.length + children.length === 0;
}

/** Deletes the mailbox of an acked job, whose row must still exist. Returns undefined if it had no signals. */
export function closeMailbox({ sql }: Tables, seq: number, now: number): Ended | undefined {
  const row = sql.mailboxOf.get(seq);
  if (row === undefined || !sql.mailboxes.delete(row)?.hadSignals) return undefined;
  return { id: String(row.id), known_until: now + ENDED_KNOWN_MS };
}

/** Notes the messages of a job's verdict. */
export function sendMessages(tables: Tables, id: string, messages: readonly JobMessage[]): void {
  const sender = { queue: tables.name, id };
  for (const message of messages) tables.sql.mailboxes.messages.push({ ...message, sender });
}
