/**
 * Finds the listed jobs that a key's pause keeps back.
 *
 * @module
 */
import type { PeekedJob } from "../../broker.ts";
import { type ControlTarget, type FullTarget, isFullTarget } from "../control_target.ts";
import { blockersOf, isBlocker } from "./blockers.ts";
import { type PauseStore, readPauses } from "./store.ts";

/** Returns the jobs of a list, with `waitReason` on those that are delayed until their key's pause ends. */
export async function withPausedKeys(
  target: ControlTarget,
  jobs: readonly PeekedJob[],
): Promise<readonly (PeekedJob & { readonly waitReason?: "keyPaused" })[]> {
  if (jobs[0]?.state !== "delayed" || !isFullTarget(target)) return jobs;
  const { includes, delays } = await pausesOf(target, jobs);
  return jobs.map((job) => (includes(job) && delays(job) ? { ...job, waitReason: "keyPaused" } : job));
}

interface KeyPauses {
  /** True if the job's key is paused. */
  includes(job: PeekedJob): boolean;
  /** True if a pause has set the job's due time. After a resume, a worker has to wake the job. */
  delays(job: PeekedJob): boolean;
}

/** Takes no request for jobs without a key. */
export async function pausesOf(
  { queue, platform }: FullTarget,
  jobs: readonly PeekedJob[],
): Promise<KeyPauses> {
  const store: PauseStore = { queue, platform, send: (_, call) => call() };
  const keyed = jobs.filter(({ key }) => key !== undefined);
  const [pauses, blockers] = await Promise.all([
    keyed.length > 0 ? readPauses(store) : undefined,
    keyed.some(({ state }) => state === "delayed") ? blockersOf(store) : [],
  ]);
  const now = platform.wallNow();
  return {
    includes: ({ key = "" }) => pauses?.ends.has(key) === true,
    delays: (job) => blockers.some((blocker) => isBlocker(job, blocker, now)),
  };
}
