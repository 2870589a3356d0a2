/**
 * Finds out why a due job does not start. That takes several requests, so lists of jobs do not use it.
 *
 * @module
 */
import type { FullQueue, PeekedJob, QueueSizes } from "../../broker.ts";
import type { FullTarget } from "../../job/control_target.ts";
import { pausesOf } from "../../job/paused_keys/paused_jobs.ts";
import { readQueue } from "../../worker/history/activity.ts";
import { MINUTE_MS } from "../../worker/history/entries.ts";

export const WAIT_REASONS = ["queuePaused", "keyPaused", "limit", "keyLimit", "worker"] as const;

export type WaitReason = (typeof WAIT_REASONS)[number];

/** A job behind this many others waits for a worker, whatever its key's limit is. */
const MAX_AHEAD = 1_000;

/**
 * Returns undefined unless the job is ready, or only its key delays it.
 *
 * @param slots is the `concurrency` of the queue's handler, if it is known.
 */
export async function waitReasonOf(
  target: FullTarget,
  job: PeekedJob,
  slots = Infinity,
): Promise<WaitReason | undefined> {
  const { broker, queue, platform } = target;
  const { state, key } = job;
  if (state !== "ready" && (state !== "delayed" || key === undefined)) return undefined;
  const [{ sizes, lastAt = 0 }, pauses] = await Promise.all([
    readQueue(broker, queue),
    pausesOf(target, [job]),
  ]);
  const isPaced = state === "delayed" && !pauses.delays(job) && (await waitsForKeyRate(queue, job, sizes));
  if (sizes === null || (state === "delayed" && !pauses.delays(job) && !isPaced)) return undefined;
  if (sizes.paused) return "queuePaused";
  if (pauses.includes(job)) return "keyPaused";
  if (isPaced || (await waitsForKeyTurn(queue, job, sizes))) return "keyLimit";
  const { running = Infinity, rate } = sizes.rules ?? {};
  // Brokers do not show if a rate is used up. Assume so if a worker was seen lately and has a free slot.
  const isRateUsed = rate !== undefined && platform.wallNow() - lastAt < rate.perMs + MINUTE_MS;
  return sizes.held >= running || (isRateUsed && sizes.held < slots) ? "limit" : "worker";
}

/** True if the job waits for its key's turn. Brokers list such jobs behind the other ready ones. */
async function waitsForKeyTurn(queue: FullQueue, job: PeekedJob, sizes: QueueSizes): Promise<boolean> {
  const { ready, waiting = 0 } = sizes;
  if (job.state !== "ready" || job.key === undefined || waiting === 0 || ready - waiting > MAX_AHEAD)
    return false;
  const ahead = ready > waiting ? await queue.peek("ready", ready - waiting, { withBodies: false }) : [];
  return !ahead.some((other) => isSame(other, job));
}

/** True if the job is delayed only by its key's rate. Brokers delay a key's next job until it may start. */
async function waitsForKeyRate(queue: FullQueue, job: PeekedJob, sizes: QueueSizes | null): Promise<boolean> {
  const rate =
    sizes?.rules?.perKey?.rate ?? (await queue.limitedKeys()).find(({ key }) => key === job.key)?.rate;
  if (rate === undefined) return false;
  const others = await queue.peek("delayed", MAX_AHEAD, { withBodies: false, withoutPaced: true });
  const isCovered = (others[MAX_AHEAD - 1]?.dueAt ?? Infinity) > (job.dueAt ?? Infinity);
  return isCovered && !others.some((other) => isSame(other, job));
}

function isSame(a: PeekedJob, b: PeekedJob): boolean {
  return a.id === b.id && a.enqueuedAt === b.enqueuedAt;
}
