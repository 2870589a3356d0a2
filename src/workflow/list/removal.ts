/**
 * Takes runs out of the index when a caller deletes them. A due record comes first, so that a worker finishes
 * the work if the caller is interrupted.
 *
 * @module
 */
import { type ClearedState, offers, type PeekedJob, supports } from "../../broker.ts";
import { defaultSettings, queue as defineQueue } from "../../define/queue.ts";
import { BrokerError } from "../../errors.ts";
import type { ControlTarget } from "../../job/control_target.ts";
import { AFTER_ALL_PLACES, entryOf, recordNamesOf } from "../../job/list/entries.ts";
import { deletePages, FIRST_SWEEP_MS, lateWritesMs, pagesOfRun } from "../../job/pages.ts";
import { readSaved } from "../../job/saved.ts";
import { STATUSES } from "../../job/status.ts";
import { waitingFor } from "../../job/waits/details.ts";
import { LIST_DUE_PREFIX, type ListCheck, UNSURE_RUNS_CHECK } from "./due.ts";
import { entriesAt, scan } from "./list.ts";
import { directly, placeOf, unlist } from "./outside_changes.ts";
import { sweepList } from "./sweep.ts";

/** A caller sweeps this many rounds itself, and leaves the rest to workers. */
const OWN_ROUNDS = 20;

/** Calls `remove`, which deletes the job, and then deletes its entry. */
async function whileUnlisting(
  target: ControlTarget,
  job: PeekedJob,
  remove: () => Promise<boolean>,
): Promise<boolean> {
  const { queue, broker } = target;
  const place = offers(queue, "records") ? placeOf(queue.name, job) : undefined;
  if (place === undefined) return remove();
  const { listing = { place, version: 0, state: "ready", changedAt: 0 } } = readSaved(job.saved);
  const strays = recordNamesOf(entryOf(job, listing), STATUSES);
  const check = { after: place.slice(0, -1), before: `${place}0`, strays };
  const name = await addCheck(target, check, FIRST_SWEEP_MS);
  if (!(await remove())) return false;
  await unlist(queue, await entriesAt(queue, [place]), lateWritesMs(broker) > 0 ? [] : [name]);
  // The broker has deleted the children that the run waited for.
  for (const other of new Set(waitingFor(job)?.flatMap(({ child }) => child?.queue ?? []))) {
    const opened = broker.queue(other, { ...defaultSettings(defineQueue(other)), create: false });
    await opened.open();
    await unlistGone({ ...target, queue: opened, isWorkflow: undefined }, [UNSURE_RUNS_CHECK]);
  }
  return true;
}

/** Call after the jobs of these states were cleared. */
export function unlistCleared(target: ControlTarget, states: readonly ClearedState[]): Promise<void> {
  const kinds = new Set(states.map((state) => CLEARED[state]));
  return unlistGone(
    target,
    [...kinds].map((kind) => ({ kind })),
  );
}

const CLEARED = { ready: "unfinished", delayed: "unfinished", dead: "failed", done: "done" } as const;

/** Removes the runs that these checks find gone. */
export async function unlistGone(target: ControlTarget, checks: readonly ListCheck[]): Promise<void> {
  const { queue } = target;
  if (target.isWorkflow === false || !supports(target.broker, "commit") || !offers(queue, "records")) return;
  if ((await scan(queue, [], { after: "", before: AFTER_ALL_PLACES, limit: 1 })).entries.length === 0) return;
  const names: string[] = [];
  for (const check of checks) names.push(await addCheck(target, check, 0));
  try {
    for (let round = 0; round < OWN_ROUNDS; round += 1) {
      const { records } = await queue.readRecords({ kind: "named", names });
      if (records.length === 0) return;
      for (const record of records)
        await sweepList({ queue, send: directly, now: target.platform.wallNow() }, record);
    }
  } catch (error) {
    if (!(error instanceof BrokerError)) throw error;
  }
}

async function addCheck(
  { queue, platform }: ControlTarget,
  check: ListCheck,
  dueInMs: number,
): Promise<string> {
  const name = `${LIST_DUE_PREFIX}-${platform.randomId()}`;
  const value = JSON.stringify(check);
  await queue.writeRecords?.([{ name, ifVersion: undefined, version: "1", value, dueInMs }], []);
  return name;
}

/** A change of one run takes about this many requests. */
export const REQUESTS_PER_RUN = 7;

/** Deletes a dead letter with its values, unless it was redriven meanwhile. */
export function deleteDeadLetter(target: ControlTarget, job: PeekedJob): Promise<void> {
  return withItsRecords(target, job, async () => (await target.queue.deleteDead?.(job.id)) === true);
}

/** Lets `remove` delete a job. If it returns true, the run's entry and pages go too. */
export async function withItsRecords(
  target: ControlTarget,
  job: PeekedJob,
  remove: () => Promise<boolean>,
): Promise<void> {
  const { broker, queue } = target;
  if (!(await whileUnlisting(target, job, remove))) return;
  for (const [run, pages] of pagesOfRun(readSaved(job.saved)))
    if (pages > 0 || job.state === "held")
      await deletePages(queue, run, pages, { keepOwnerMs: lateWritesMs(broker) });
}
