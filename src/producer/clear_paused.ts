/**
 * Clears a queue whose keys may be paused.
 *
 * The broker stores the first ready jobs of a paused key as delayed: see `Blocker`. A clear counts these
 * blockers as ready. So it takes the delayed jobs one by one, which costs two calls for each.
 *
 * @module
 */
import type { ClearedState, FullQueue, PeekedJob } from "../broker.ts";
import { NotSupportedError } from "../errors.ts";
import type { FullTarget } from "../job/control_target.ts";
import { blockersOf, isBlocker } from "../job/paused_keys/blockers.ts";
import { PAUSES, type PauseStore, readPauses } from "../job/paused_keys/store.ts";
import { UNFINISHED } from "../port/states.ts";
import { allEnded } from "../util/async.ts";
import { counted } from "../util/counted.ts";

/** The most jobs of one listing. */
const MAX_LISTED = 10_000;
/** The most ids whose calls are in flight together. */
const MAX_AT_ONCE = 50;

interface Deleted {
  readonly deleted: number;
  /** How many stay, because a cancel would take another job with their id. */
  readonly hidden: number;
}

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
  const { deleted, hidden } = await deleteRest(queue, storeOf(target));
  if (hidden === 0) return cleared + deleted;
  throw new NotSupportedError(
    `Deleted ${counted(cleared + deleted, "job")} of queue ${queue.name}, and left ${hidden}. While a key is ` +
      "paused, a clear cannot take a job that shares its id with an unfinished one. Repeat it when that has ended",
  );
}

async function deleteBlockers(queue: FullQueue, store: PauseStore): Promise<Deleted> {
  const found: PeekedJob[] = [];
  for (const [id, blockers] of Map.groupBy(await blockersOf(store), ({ id }) => id)) {
    const job = await queue.find(id, ["delayed"]);
    if (job && blockers.some((one) => isBlocker(job, one, store.platform.wallNow()))) found.push(job);
  }
  return deleteDelayed(queue, found);
}

async function deleteAllButBlockers(queue: FullQueue, store: PauseStore): Promise<Deleted> {
  for (let [deleted, limit] = [0, MAX_LISTED]; ;) {
    const listed = await queue.peek("delayed", limit, { withBodies: false, withoutPaced: true });
    // A job becomes a blocker together with its report, so this knows all that were listed.
    const blockers = Map.groupBy(await blockersOf(store), ({ id }) => id);
    const now = store.platform.wallNow();
    const others = listed.filter((job) => !blockers.get(job.id)?.some((one) => isBlocker(job, one, now)));
    const last = await deleteDelayed(queue, others);
    deleted += last.deleted;
    if (listed.length < limit) return { deleted, hidden: last.hidden };
    // The next listing begins with the jobs that stay.
    limit = MAX_LISTED + listed.length - others.length + last.hidden;
  }
}

/** A broker cancels a job by its id alone. So this first checks that it gets a listed one. */
async function deleteDelayed(queue: FullQueue, jobs: readonly PeekedJob[]): Promise<Deleted> {
  let [deleted, hidden] = [0, 0];
  const deleteAll = async ([id, left]: [string, PeekedJob[]]): Promise<void> => {
    while (left.length > 0) {
      const first = await queue.find(id, UNFINISHED);
      const at = left.findIndex((job) => isSame(job, first));
      if (at < 0) break;
      left.splice(at, 1);
      if ((await queue.cancel(id)) !== undefined) deleted += 1;
    }
    // A job that has come due meanwhile is not hidden.
    if (left.length > 0 && (await queue.find(id, ["delayed"]))) hidden += left.length;
  };
  const byId = [
    ...Map.groupBy(
      jobs.filter((job) => !job.cannotCancel),
      ({ id }) => id,
    ),
  ];
  for (let at = 0; at < byId.length; at += MAX_AT_ONCE)
    await allEnded(byId.slice(at, at + MAX_AT_ONCE).map(deleteAll));
  if (jobs.some((job) => job.cannotCancel)) deleted += await queue.clear(["delayed"], "cannotCancel");
  return { deleted, hidden };
}

function isSame(job: PeekedJob, other: PeekedJob | undefined): boolean {
  return job.dueAt === other?.dueAt && job.enqueuedAt === other?.enqueuedAt && job.key === other.key;
}

function storeOf({ queue, platform }: FullTarget): PauseStore {
  return { queue, platform, send: (_, call) => call() };
}
