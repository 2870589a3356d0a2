/**
 * Changes jobs that a list or a lookup has shown, and no others. A job's ref names it in one state. A run
 * also has a ref of its own, which names it until it is restarted.
 *
 * @module
 */
import { type FullQueue, MAX_REFS, type PeekedJob, type RefAction } from "../broker.ts";
import { firstPlace } from "./list/entries.ts";
import { readSaved } from "./saved.ts";

const RUN_REF = /^run-([\da-z]{13,30})$/;

/** Returns these jobs with their bodies, if they are still as they were shown. */
export async function findListed(queue: FullQueue, jobs: readonly PeekedJob[]): Promise<PeekedJob[]> {
  const found: PeekedJob[] = [];
  for (const left = jobs.flatMap(({ ref }) => ref ?? []); left.length > 0;)
    found.push(...(await queue.findRefs(left.splice(0, MAX_REFS), true)));
  return found;
}

/** Changes these jobs in order, if they are still as they were shown. Returns the changed ones. */
export async function changeListed(
  queue: FullQueue,
  action: RefAction,
  jobs: readonly PeekedJob[],
): Promise<PeekedJob[]> {
  const changed = new Set<string | undefined>();
  for (const left = jobs.flatMap(({ ref }) => ref ?? []); left.length > 0;)
    for (const ref of await queue.changeRefs(action, left.splice(0, MAX_REFS))) changed.add(ref);
  return jobs.filter(({ ref }) => changed.has(ref));
}

/**
 * Changes one job that is not done. Returns false if it has moved on.
 *
 * @throws {NotSupportedError} for the deletion of a job with `cannotCancel`.
 */
export async function changeFound(queue: FullQueue, action: RefAction, job: PeekedJob): Promise<boolean> {
  if (takesRef(job)) return (await changeListed(queue, action, [job])).length > 0;
  return (await (action === "run" ? queue.runNow(job.id) : queue.cancel(job.id))) === job.state;
}

/**
 * False for a job that waits for its group, or that the broker has no record of.
 * Such a job can be changed by its id, because no other job shares that.
 */
export function takesRef({ ref, cannotCancel }: PeekedJob): boolean {
  return ref !== undefined && !cannotCancel;
}

/** Returns the ref of the run that has this place in the list of runs. */
export function refOfPlace(place: string): string {
  return `run-${place}`;
}

/** Returns undefined if this is no ref of a run. */
export function placeOfRef(ref: string): string | undefined {
  return RUN_REF.exec(ref)?.[1];
}

export function runRefOf(queue: FullQueue, job: PeekedJob): string {
  return refOfPlace(readSaved(job.saved).listing?.place ?? firstPlace(queue.name, job, job.enqueuedAt));
}

/** Returns the job with this stored id that a job's or a run's ref still names. */
export async function findByRef(queue: FullQueue, id: string, ref: string): Promise<PeekedJob | undefined> {
  if (placeOfRef(ref) === undefined) return (await queue.findRefs([ref], true)).find((job) => job.id === id);
  const lookups = [
    () => queue.find(id),
    () => queue.find(id, ["dead"], { newestFirst: true }),
    () => queue.find(id, ["dead"]),
    () => queue.find(id, ["done"]),
  ];
  for (const lookUp of lookups) {
    const job = await lookUp();
    if (job !== undefined && runRefOf(queue, job) === ref) return job;
  }
  return undefined;
}
