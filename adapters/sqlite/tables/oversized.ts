/**
 * Jobs that outgrow their row. Workers keep a job within `maxJobBytes`, but they do not count its result or
 * its errors, and a stored job may be larger.
 *
 * SQLite's refusal rolls back the whole request. So the job gets a smaller verdict in a transaction of its
 * own, and then the request runs again.
 *
 * @module
 */
import type { Settlement, Verdict } from "../../../src/broker.ts";
import { BrokerError, byteLength, failureMessage, lostResult, parentOf } from "../../kit/core.ts";
import { seqOf } from "../enqueue/ids.ts";
import { withAppended } from "./appends.ts";
import { deliveryOf } from "./rows.ts";
import type { Tables } from "./statements.ts";

class OversizedJob extends Error {
  readonly settlement: Settlement;

  constructor(settlement: Settlement, cause: unknown) {
    super(`Job ${settlement.delivery.id} is too large for its row`, { cause });
    this.settlement = settlement;
  }
}

/** Returns the error to throw when a statement for this settlement has failed. */
export function blame(error: unknown, settlement: () => Settlement): unknown {
  // All drivers have SQLite's text, but not all have its code.
  return String(error).includes("string or blob too big") ? new OversizedJob(settlement(), error) : error;
}

/** Returns the settlement that did not fit, if that is why a verb failed. */
export function oversizedIn(error: unknown): Settlement | undefined {
  return error instanceof BrokerError && error.cause instanceof OversizedJob
    ? error.cause.settlement
    : undefined;
}

export interface SmallerVerdict {
  readonly verdict: Verdict;
  /** Says what the job loses. */
  readonly message: string;
}

/** Returns the verdict that keeps the most of the job, and one that keeps nothing in case that fails too. */
export function smallerVerdicts(
  { sql }: Tables,
  { delivery, verdict }: Settlement,
  maxJobBytes: number,
  now: number,
): readonly [SmallerVerdict, SmallerVerdict] {
  const row = withAppended(sql, { ...sql.job.get(seqOf(delivery)) });
  const job = deliveryOf(row, delivery.leaseId);
  const { saved: stored = "" } = job;
  const text = verdict.isAppended ? stored + verdict.saved : (verdict.saved ?? stored);
  const fixedBytes = byteLength(job.body) + byteLength(`${job.id}${job.key ?? ""}${row.headers}`);
  const bytes = fixedBytes + byteLength(text);
  const allowed = `bytes, and this broker allows ${maxJobBytes}`;

  if (verdict.kind === "ack" && verdict.keep !== undefined) {
    const { keep } = verdict;
    const size = `${bytes + byteLength(keep.result ?? "")} ${allowed}`;
    const reason = `The job's body, saved work and result have ${size}. Store the data elsewhere and return a reference to it`;
    const noResult = { ...verdict, keep: { ...keep, result: keep.result && lostResult(reason) } };
    const noText = { saved: "", isAppended: false };
    return [
      bytes > maxJobBytes
        ? { verdict: { ...verdict, ...noText }, message: `The saved work was not kept. ${reason}` }
        : { verdict: noResult, message: `The result was not kept. ${reason}` },
      {
        verdict: { ...noResult, ...noText },
        message: `The result and the saved work were not kept. ${reason}`,
      },
    ];
  }

  const message = `TooLargeError: The job's body and saved work have ${bytes} ${allowed}. Store large data elsewhere and save a reference to it`;
  const parent = parentOf(job);
  const failure = { reason: "failed", message, attempt: job.attempt, at: now } as const;
  const dead: Verdict =
    verdict.kind === "dead"
      ? { ...verdict, isAppended: false }
      : { kind: "dead", error: message, messages: parent && [failureMessage(parent, failure)] };
  // The verdict's own text may list children that only that verdict would have enqueued.
  return [
    { verdict: { ...dead, saved: linesWithin(stored, maxJobBytes - fixedBytes) }, message },
    { verdict: { ...dead, saved: "" }, message },
  ];
}

/** Returns the first lines of a text that fit. */
function linesWithin(text: string, mostBytes: number): string {
  const lines = text.split("\n");
  let bytes = -1;
  const end = lines.findIndex((line) => {
    bytes += byteLength(line) + 1;
    return bytes > mostBytes;
  });
  return end < 0 ? text : lines.slice(0, end).join("\n");
}
