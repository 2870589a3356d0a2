/**
 * Counts the runs that an action would change, and carries it out.
 *
 * @module
 */
import { ACTS_ON, isStop, withPage } from "../../../src/internal.ts";
import type { BulkAction, BulkPage, BulkResult, RunFilter } from "../../../src/mod.ts";
import { counted } from "../../../src/util/counted.ts";
import { FAILED } from "../command.ts";
import { printable, printableJson } from "../printable.ts";
import { progressBar } from "../progress.ts";
import { type RunsContext, runPages } from "./list.ts";

interface CountedRuns {
  readonly count: number;
  /** The queues of the counted runs. */
  readonly queues: ReadonlySet<string>;
  /** The filter without runs that are newer than the counted ones. A stop takes those too. */
  readonly filter: RunFilter;
}

export async function countRuns(
  { store, io }: RunsContext,
  action: BulkAction,
  filter: RunFilter,
): Promise<CountedRuns> {
  let [count, newest] = [0, 0];
  const queues = new Set<string>();
  for await (const { runs } of runPages(store, filter)) {
    for (const { queue, state, enqueuedAt } of runs) {
      if (!ACTS_ON[action].includes(state)) continue;
      count += 1;
      queues.add(queue);
      newest = Math.max(newest, enqueuedAt);
    }
    io.progress(`Counted ${counted(count, "run")}`);
  }
  return {
    count,
    queues,
    filter: isStop(action, filter) ? filter : { ...filter, until: Math.floor(newest) + 1 },
  };
}

/** @param command the command line that carries the action out. */
export function printPlan({ io, json }: RunsContext, action: BulkAction, count: number, command: string) {
  if (json) io.out(printableJson({ action, count, command: count === 0 ? undefined : command }));
  else if (count === 0) io.out(`No runs to ${action}`);
  else io.out(`${counted(count, "run")} to ${action}. Nothing has changed yet. To go on:\n${command}`);
}

/** A worker carries out the first three. */
const DONE: Readonly<Record<BulkAction, string>> = {
  cancel: "Asked to cancel",
  pause: "Asked to pause",
  resume: "Asked to resume",
  redrive: "Requeued",
  restart: "Restarted",
  delete: "Deleted",
};

/** Returns the exit code. Prints the result so far also if a request fails. */
export async function act(
  { store, io, json }: RunsContext,
  action: BulkAction,
  { count, queues, filter }: CountedRuns,
): Promise<number> {
  if (!json) io.out(`${counted(count, "run")} to ${action}`);
  let all: BulkResult = { changed: 0, refused: [] };
  try {
    // A successor may be in a queue that had no run when they were counted.
    for (const queue of isStop(action, filter) ? store.wholeQueues : queues) {
      let page: BulkPage | undefined;
      do {
        page = await store.act(action, { ...filter, queue }, page?.cursor);
        all = withPage(all, page);
        io.progress(progressBar(Math.min(count, all.changed + all.refused.length), count, "runs"));
      } while (page.cursor !== undefined);
    }
  } catch (error) {
    io.err("The action has stopped before its end. It is safe to repeat the command");
    throw error;
  } finally {
    const { changed, refused, isIncomplete } = all;
    const text = `${DONE[action]} ${counted(changed, "run")}, ${refused.length} refused`;
    io.out(json ? printableJson({ action, count, ...all }) : text);
    for (const { queue, id, reason } of refused) io.err(printable(`${queue} ${id}: ${reason}`));
    if (isIncomplete) io.err("Work may be left. Check that a worker is running, and repeat the command");
  }
  return all.refused.length > 0 || all.isIncomplete ? FAILED : 0;
}
