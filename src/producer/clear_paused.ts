/**
 * Clears a queue whose keys may be paused.
 *
 * The broker stores the first ready jobs of a paused key as delayed: see `Blocker`. A clear counts these
 * blockers as ready. So it lists the delayed jobs, and deletes them by their refs.
 *
 * @module
 */
import type { ClearedState, FullQueue, PeekedJob } from "../broker.ts";
import type { FullTarget } from "../job/control_target.ts";
import { blockersOf, isBlocker } from "../job/paused_keys/blockers.ts";
import { PAUSES, type PauseStore, readPauses } from "../job/paused_keys/store.ts";
import { changeListed, takesRef } from "../job/refs.ts";

/** The most jobs of one listing. */
const MAX_LISTED = 10_000;

/** True if the broker's clear could treat a blocker wrongly. A worker may make one while a key is paused. */
export async function mayMeetBlockers(target: FullTarget, states: readonly ClearedState[]): Promise<boolean> {
  if (states.includes("ready") === states.includes("delayed")) return false;
  const store = storeOf(target);
  // Most queues have no record of a pause or a blocker, which one call shows.
  const query = { kind: "range", after: PAUSES.slice(0, -1), before: `${PAUSES}~` } as const;
  if ((await store.queue.readRecords(query)).records.length === 0) return false;
  return (await readPauses(store)).ends.size > 0 || (await blockersOf(store)).length > 0;
}

/** Takes the place of the broker's clear if `mayMeetBlockers`. Returns the number of deleted jobs. */
export async function clearAroundBlockers(
  target: FullTarget,
  states: readonly ClearedState[],
): Promise<number> {
  const { queue } = target;
  // Ready jobs go first. Otherwise the next job of a key would become its blocker.
  const others = states.filter((state) => state !== "delayed");
  const cleared = others.length > 0 ? await queue.clear(others) : 0;
  const deleteRest = states.includes("ready") ? deleteBlockers : deleteAllButBlockers;
  return cleared + (await deleteRest(queue, storeOf(target)));
}

async function deleteBlockers(queue: FullQueue, store: PauseStore): Promise<number> {
  const found: PeekedJob[] = [];
  for (const [id, blockers] of Map.groupBy(await blockersOf(store), ({ id }) => id)) {
    const job = await queue.find(id, ["delayed"]);
    if (job && blockers.some((one) => isBlocker(job, one, store.platform.wallNow()))) found.push(job);
  }
  return deleteDelayed(queue, found);
}

async function deleteAllButBlockers(queue: FullQueue, store: PauseStore): Promise<number> {
  for (let [deleted, limit] = [0, MAX_LISTED]; ;) {
    const listed = await queue.peek("delayed", limit, { withBodies: false, withoutPaced: true });
    // Read after the peek, so that no listed blocker is missed: its report is stored together with its delay.
    const blockers = Map.groupBy(await blockersOf(store), ({ id }) => id);
    const now = store.platform.wallNow();
    const others = listed.filter((job) => !blockers.get(job.id)?.some((one) => isBlocker(job, one, now)));
    deleted += await deleteDelayed(queue, others);
    if (listed.length < limit) return deleted;
    // The next listing begins with the jobs that stay.
    limit = MAX_LISTED + listed.length - others.length;
  }
}

async function deleteDelayed(queue: FullQueue, jobs: readonly PeekedJob[]): Promise<number> {
  const { length } = await changeListed(queue, "delete", jobs.filter(takesRef));
  return length + (jobs.some((job) => job.cannotCancel) ? await queue.clear(["delayed"], "cannotCancel") : 0);
}

function storeOf({ queue, platform }: FullTarget): PauseStore {
  return { queue, platform, send: (_, call) => call() };
}
