/**
 * Moves the pauses of keys. Their blockers arrive as ready jobs, and the new workers put them back.
 *
 * @module
 */
import type { FullQueue, MovedJob } from "../broker.ts";
import type { MovingQueue } from "../job/groups/moving.ts";
import { blockersOf, isBlocker, wake } from "../job/paused_keys/blockers.ts";
import { type PauseStore, readPauses, writePauses } from "../job/paused_keys/store.ts";
import type { Platform } from "../platform.ts";

type Ends = ReadonlyMap<string, number>;

/** Call before the first job moves. Returns the pauses. */
export async function copyPauses({ source, target }: MovingQueue, platform: Platform): Promise<Ends> {
  const { ends } = await readPauses(storeOf(source, platform));
  await change(storeOf(target, platform), ends, (all, key, end) =>
    all.set(key, Math.max(end, all.get(key) ?? 0)),
  );
  return ends;
}

/**
 * Call once the queue is paused.
 * Otherwise the blockers move last, as delayed jobs, and the other jobs of their keys overtake them.
 */
export async function wakeBlockers(source: FullQueue, platform: Platform): Promise<void> {
  for (const blocker of await blockersOf(storeOf(source, platform)))
    await wake(storeOf(source, platform), blocker, platform.wallNow());
}

/** Call after the last job has moved. Otherwise a later move would pause these keys again. */
export function dropPauses(source: FullQueue, platform: Platform, ends: Ends): Promise<void> {
  return change(storeOf(source, platform), ends, (all, key) => all.delete(key));
}

/**
 * Returns the jobs without the delays that a pause has given them. No resume at the new broker would end
 * those.
 */
export async function unblocked(
  source: FullQueue,
  platform: Platform,
  jobs: readonly MovedJob[],
): Promise<readonly MovedJob[]> {
  if (!jobs.some(({ key, dueAt }) => key && dueAt)) return jobs;
  const blockers = await blockersOf(storeOf(source, platform));
  const now = platform.wallNow();
  return jobs.map((job) => {
    const { dueAt: _, ...ready } = job;
    return blockers.some((blocker) => isBlocker(job, blocker, now)) ? ready : job;
  });
}

async function change(
  store: PauseStore,
  ends: Ends,
  edit: (all: Map<string, number>, key: string, end: number) => unknown,
): Promise<void> {
  while (ends.size > 0) {
    const pauses = await readPauses(store);
    for (const [key, end] of ends) edit(pauses.ends, key, end);
    if ((await writePauses(store, pauses)) !== undefined) return;
  }
}

function storeOf(queue: FullQueue, platform: Platform): PauseStore {
  return { queue, platform, send: (_, call) => call() };
}
