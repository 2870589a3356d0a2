/**
 * Waits until a job has ended. The broker reports that where it can, and polling covers the rest.
 *
 * @module
 */
import type { Broker, PeekedJob } from "../../broker.ts";
import { BrokerError, BrokerRefusedError, ResultTimeoutError } from "../../errors.ts";
import type { Platform } from "../../platform.ts";
import { withDeadline } from "../../util/async.ts";
import { type Find, newest, unlessBefore } from "../shared_ids.ts";
import { JobChanges, type JobChangesOptions } from "./job_changes.ts";

/** The first and the longest pause between two polls, in milliseconds. */
const PAUSE_MS = { first: 20, longest: 1_000 } as const;
/** The same while the broker reports the job's end. */
const SAFETY_PAUSE_MS = { first: 1_000, longest: 5_000 } as const;
/** How long a job may take to appear, in milliseconds. Its enqueue may still be in flight. */
const APPEARS_WITHIN_MS = 2_000;
/** The share of an invocation's requests that one wait may use. */
const SHARE_OF_REQUESTS = 0.8;

interface Wait {
  readonly broker: Broker;
  readonly platform: Platform;
  readonly id: string;
  /** True to begin with the watch instead of a poll, because the job has hardly ended yet. */
  readonly watchesFirst: boolean;
  /** When the timeout has begun, on the platform's clock. */
  readonly startedAt: number;
  readonly timeoutMs: number;
  readonly watch: JobChangesOptions["watch"];
  readonly signal?: AbortSignal | undefined;
}

/**
 * Returns the job when it is done or a dead letter. Returns undefined if it is gone.
 *
 * @throws {ResultTimeoutError} if it does not end in time.
 */
export async function waitForEnd(wait: Wait, find: Find): Promise<PeekedJob | undefined> {
  const { platform, watch, startedAt, timeoutMs, signal } = wait;
  const changes = new JobChanges({
    platform,
    watch,
    signal,
    endsOnly: true,
    until: startedAt + timeoutMs,
  });
  try {
    if (wait.watchesFirst) await changes.wait(Math.min(PAUSE_MS.first, timeoutMs));
    return await poll(wait, find, changes);
  } finally {
    changes.close();
  }
}

async function poll(wait: Wait, find: Find, changes: JobChanges): Promise<PeekedJob | undefined> {
  const { broker, platform, id, startedAt, timeoutMs, signal } = wait;
  const leftMs = () => startedAt + timeoutMs - platform.now();
  const requestsBefore = broker.requests;
  let seen: PeekedJob | undefined;
  let wasMissing = false;
  let pauseMs = 0;
  let finds = 0;
  const counted: Find = (...query) => {
    finds += 1;
    return find(...query);
  };
  for (let polls = 1; ; polls += 1) {
    signal?.throwIfAborted();
    let cause: BrokerError | undefined;
    try {
      const found = await withDeadline(platform, Math.max(1, leftMs()), broker.name, "find", newest(counted));
      const job = unlessBefore(found, seen);
      if (job?.state === "done" || job?.state === "dead") return job;
      seen = job ?? seen;
      const isMissing = !job && (seen !== undefined || platform.now() - startedAt >= APPEARS_WITHIN_MS);
      // One poll can miss a job that a worker moves meanwhile.
      if (isMissing && wasMissing) return undefined;
      wasMissing = isMissing;
      if (isMissing) continue;
    } catch (error) {
      if (!(error instanceof BrokerError) || error instanceof BrokerRefusedError || broker.isClosed)
        throw error;
      cause = error;
    }
    if (leftMs() <= 0) throw new ResultTimeoutError(id, timeoutMs, { cause });
    const isSafetyNet = changes.areReported && seen !== undefined && cause === undefined;
    const { first, longest } = isSafetyNet ? SAFETY_PAUSE_MS : PAUSE_MS;
    // Where the platform limits requests, the remaining polls are spread over the remaining time.
    const usesRequests = broker.requests > requestsBefore;
    const findsLeft = usesRequests ? platform.limits.requests * SHARE_OF_REQUESTS - finds : Infinity;
    const findsPerPoll = finds / polls;
    const spreadMs = leftMs() / Math.max(1, findsLeft / findsPerPoll);
    pauseMs = Math.min(Math.max(first, pauseMs * 1.5 ** findsPerPoll), Math.max(longest, spreadMs));
    await changes.wait(Math.min(pauseMs, leftMs()));
  }
}
