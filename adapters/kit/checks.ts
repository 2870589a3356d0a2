/**
 * Checks of the port's arguments. Each error names the field and shows its value, but never a body.
 *
 * @module
 */

import {
  type BrokerLimits,
  type ClaimRequest,
  isJobId,
  isQueueName,
  type NewJob,
  QUEUE_NAME_HELP,
  type QueueSettings,
  type RawBody,
} from "../../src/broker.ts";
import { kindOf, LONGEST_TIMER_MS } from "./core.ts";

const ID = "1 to 200 printable ASCII characters without space and |";
const MEMO = /^[\x20-\x7e]{0,256}$/;
const encoder = new TextEncoder();

/** @throws {RangeError} if the name or a setting cannot be used. */
export function checkQueue(name: string, settings: QueueSettings): void {
  if (!isQueueName(name)) {
    throw new RangeError(`Cannot open the queue: name is ${shown(name)}; it must be ${QUEUE_NAME_HELP}`);
  }
  for (const field of ["leaseMs", "requestTimeoutMs", "dedupeWindowMs"] as const) {
    const value = settings[field];
    const least = field === "dedupeWindowMs" ? 0 : 1;
    if (!Number.isSafeInteger(value) || value < least) {
      throw new RangeError(
        `Cannot open the queue ${name}: ${field} is ${typeof value === "number" ? value : kindOf(value)}; it must be an integer from ${least} on`,
      );
    }
    if (field === "requestTimeoutMs" && value > LONGEST_TIMER_MS) {
      throw new RangeError(
        `Cannot open the queue ${name}: ${field} is ${value}; it must be at most ${LONGEST_TIMER_MS}`,
      );
    }
  }
}

/** @throws {RangeError} if `max`, `maxBytes` or `waitMs` is out of range, or `leaseId` is not an id. */
export function checkClaim(request: ClaimRequest, limits: Pick<BrokerLimits, "maxBatch">): void {
  const { max, maxBytes, leaseId, waitMs } = request;
  if (!Number.isInteger(max) || max < 1 || max > limits.maxBatch) {
    throw new RangeError(
      `Cannot claim: max is ${max}; it must be an integer from 1 to maxBatch, which is ${limits.maxBatch}`,
    );
  }
  if (maxBytes !== undefined && !(Number.isSafeInteger(maxBytes) && maxBytes >= 1)) {
    throw new RangeError(`Cannot claim: maxBytes is ${maxBytes}; it must be an integer from 1 on`);
  }
  if (!isJobId(leaseId)) {
    throw new RangeError(`Cannot claim: leaseId is ${shown(leaseId)}; it must be ${ID}`);
  }
  if (!(waitMs >= 0)) throw new RangeError(`Cannot claim: waitMs is ${waitMs}; it must be 0 or more`);
}

/**
 * @throws {RangeError} if there are too many jobs, or one has a bad id, a bad delay or a body that is too
 * large.
 */
export function checkEnqueue(requestId: string, jobs: readonly NewJob[], limits: BrokerLimits): void {
  if (!isJobId(requestId)) {
    throw new RangeError(`Cannot enqueue: requestId is ${shown(requestId)}; it must be ${ID}`);
  }
  if (jobs.length > limits.maxEnqueue) {
    throw new RangeError(
      `Cannot enqueue: there are ${jobs.length} jobs; one enqueue may carry at most maxEnqueue, which is ${limits.maxEnqueue}`,
    );
  }
  for (const job of jobs) {
    checkJob(job);
    if (exceeds(job.body, limits.maxBodyBytes)) {
      throw new RangeError(
        `Cannot enqueue job ${job.id}: its body is larger than maxBodyBytes, which is ${limits.maxBodyBytes}`,
      );
    }
  }
}

function checkJob({ id, delayMs, key }: NewJob): void {
  checkedId("enqueue", id);
  if (key !== undefined && !isJobId(key)) {
    throw new RangeError(`Cannot enqueue job ${id}: key is ${shown(key)}; it must be ${ID}`);
  }
  if (delayMs >= 0 && delayMs <= Number.MAX_SAFE_INTEGER) return;
  throw new RangeError(`Cannot enqueue job ${id}: delayMs is ${delayMs}; it must be 0 or more`);
}

/** @throws {RangeError} if an ack's job has a bad id or delay, or its queue a bad name. */
export function checkFollowUp(queue: string, job: NewJob): void {
  if (!isQueueName(queue))
    throw new RangeError(`Cannot enqueue: queue is ${shown(queue)}; it must be ${QUEUE_NAME_HELP}`);
  checkJob(job);
}

/**
 * Returns the id of a job.
 *
 * @throws {RangeError} if it is not an id.
 */
export function checkedId(verb: string, id: string): string {
  if (isJobId(id)) return id;
  throw new RangeError(`Cannot ${verb}: id is ${shown(id)}; it must be ${ID}`);
}

/** @throws {RangeError} if one of the lease ids is not an id. */
export function checkLeaseIds(verb: string, leaseIds: readonly string[]): void {
  for (const leaseId of leaseIds) {
    if (!isJobId(leaseId))
      throw new RangeError(`Cannot ${verb}: leaseId is ${shown(leaseId)}; it must be ${ID}`);
  }
}

/** @throws {RangeError} if the delay of a retry is negative or not a number. */
export function checkRetryDelay(delayMs: number): void {
  if (!(delayMs >= 0)) throw new RangeError(`Cannot settle: delayMs is ${delayMs}; it must be 0 or more`);
}

/**
 * Returns the length of a pause.
 *
 * @throws {RangeError} if it is not a whole number from 1 on.
 */
export function checkedPause(forMs: number | undefined): number | undefined {
  if (forMs === undefined || (Number.isSafeInteger(forMs) && forMs >= 1)) return forMs;
  throw new RangeError(`Cannot pause: forMs is ${forMs}; it must be a whole number from 1 on`);
}

/** @throws {RangeError} if the memo is longer than 256 characters or not printable ASCII. */
export function checkMemo(memo: string): void {
  if (!MEMO.test(memo)) {
    throw new RangeError(
      "Cannot remember: remember is not at most 256 printable ASCII characters; shorten it",
    );
  }
}

/** True if a body has more than `maxBytes` bytes. Encodes a string only if its length does not decide. */
function exceeds(body: RawBody, maxBytes: number): boolean {
  if (typeof body !== "string") return body.byteLength > maxBytes;
  if (body.length * 3 <= maxBytes) return false;
  return body.length > maxBytes || encoder.encode(body).byteLength > maxBytes;
}

/** Returns an argument as an error shows it: quoted, escaped and cut. */
function shown(text: unknown): string {
  return typeof text === "string" ? JSON.stringify(text.slice(0, 60)) : kindOf(text);
}
