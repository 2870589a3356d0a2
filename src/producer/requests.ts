/**
 * Sends one enqueue request, and repeats it after a failure.
 *
 * @module
 */
import { type Broker, type BrokerQueue, type Enqueued, isFullBroker, type NewJob } from "../broker.ts";
import { BrokerError, BrokerRefusedError } from "../errors.ts";
import { localWorkerOf } from "../job/local_workers.ts";
import type { Platform } from "../platform.ts";
import { asError, brokerBackoffMs, sleep, withDeadline } from "../util/async.ts";

/** How often a request may fail before the producer gives up. The broker knows a repeated one by its id. */
export const TRIES = 3;
/** The most bytes of bodies in one request, unless a single job has more. */
export const MAX_REQUEST_BYTES = 1_000_000;

export interface EnqueueDestination {
  readonly broker: Broker;
  readonly platform: Platform;
  readonly queue: BrokerQueue;
  readonly requestTimeoutMs: number;
}

export interface EnqueueRequest {
  readonly id: string;
  readonly jobs: readonly NewJob[];
  /** See the port's `enqueue`. */
  readonly mayBePartial?: boolean | undefined;
}

/** Why a request's jobs are not known to be in the queue. */
export interface EnqueueFailure {
  readonly error: Error;
  /** True if no try changed anything, so that none of the jobs is in the queue. */
  readonly unchanged: boolean;
  /** True if another try is of no use. */
  readonly isFinal: boolean;
}

export type Sent = readonly Enqueued[] | EnqueueFailure;

/** Sends a request once. Never rejects. For `isShared`, see the port's `enqueue`. */
export async function sendOnce(
  to: EnqueueDestination,
  { id, jobs, mayBePartial }: EnqueueRequest,
  isShared = false,
): Promise<Sent> {
  const { broker, platform, queue, requestTimeoutMs } = to;
  try {
    const send = (): Promise<readonly Enqueued[]> =>
      isShared || mayBePartial
        ? queue.enqueue(id, jobs, { isShared, mayBePartial })
        : queue.enqueue(id, jobs);
    // Only a single job is handed to the worker in this process.
    // Several are left to all workers, and under load separate requests overlap better.
    const worker =
      jobs.length === 1 && jobs[0]?.delayMs === 0 ? localWorkerOf(broker, queue.name) : undefined;
    const sending = worker ? worker.claimWith(jobs[0], send) : send();
    return await withDeadline(platform, requestTimeoutMs, broker.name, "enqueue", sending);
  } catch (error) {
    // Adapters throw a RangeError for a job that they cannot take, before they send anything.
    const isRefused = error instanceof BrokerRefusedError || error instanceof RangeError;
    const { unchanged = false, overloaded = false } = error instanceof BrokerError ? error : {};
    // Without dedupe, a second try could add the jobs again.
    const isFinal = isRefused || overloaded || !isFullBroker(broker);
    return { error: asError(error), unchanged: isRefused || unchanged, isFinal };
  }
}

/** Returns the outcome of a request's first try, or else of its further ones. Never rejects. */
export async function withRetries(
  to: EnqueueDestination,
  request: EnqueueRequest,
  first: Sent,
  isShared = false,
): Promise<Sent> {
  let last = first;
  for (let failures = 0; "error" in last && !last.isFinal;) {
    if (!hasProgressed(last.error)) {
      if (++failures === TRIES) break;
      await sleep(to.platform, brokerBackoffMs(failures, to.platform.random()));
    }
    const next = await sendOnce(to, request, isShared);
    last = "error" in next ? { ...next, unchanged: next.unchanged && last.unchanged } : next;
  }
  return last;
}

/** True if a try has only run out of time. It has stored some jobs, and the next one goes on from there. */
function hasProgressed(error: Error): boolean {
  return "hasProgressed" in error;
}

/** Returns the jobs of the next request: at most `most`, and at most `maxBytes`, but at least one. */
export function nextChunk(
  jobs: readonly NewJob[],
  sizes: readonly number[],
  from: number,
  most: number,
  maxBytes: number = MAX_REQUEST_BYTES,
): { readonly chunk: NewJob[]; readonly bytes: number } {
  let bytes = 0;
  let to = from;
  while (to < jobs.length && to - from < most) {
    const size = sizes[to] as number;
    if (to > from && bytes + size > maxBytes) break;
    bytes += size;
    to += 1;
  }
  return { chunk: jobs.slice(from, to), bytes };
}
