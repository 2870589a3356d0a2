/**
 * Counts the runs that an action would change, and carries it out.
 *
 * @module
 */

import type { BulkAction, BulkPage, BulkResult, RunFilter } from "../../../src/job/list/types.ts";
import { ACTS_ON, endsKey, isStop, withPage } from "../../../src/job/list/types.ts";
import { counted } from "../../../src/util/counted.ts";
import { FAILED } from "../command.ts";
import { printable, printableJson } from "../output/printable.ts";
import { progressBar } from "../output/progress.ts";
import { ApiError } from "../store/api.ts";
import { type RunsContext, runPages } from "./list.ts";

interface CountedRuns {
  readonly count: number;
  /** The queues of the counted runs. */
  readonly queues: ReadonlySet<string>;
  /** The filter without runs that are newer than the counted ones, unless the action takes all work. */
  readonly filter: RunFilter;
}

export async function countRuns(
  { store, io }: RunsContext,
  action: BulkAction,
  filter: RunFilter,
): Promise<CountedRuns> {
  let [count, newest] = [0, 0];
  const queues = new Set<string>();
  try {
    for await (const { runs } of runPages(store, filter)) {
      for (const { queue, state, enqueuedAt } of runs) {
        if (!ACTS_ON[action].includes(state)) continue;
        count += 1;
        queues.add(queue);
        newest = Math.max(newest, enqueuedAt);
      }
      io.progress(`Counted ${counted(count, "run")}`);
    }
  } catch (error) {
    // The API lists no runs of a plain handler's queue.
    if (!(endsKey(action, filter) && error instanceof ApiError && error.status === 501)) throw error;
  }
  return {
    count,
    queues,
    filter: takesAll(action, filter) ? filter : { ...filter, until: Math.floor(newest) + 1 },
  };
}

/** True if the action also takes work that was not counted: successors, or plain jobs. */
function takesAll(action: BulkAction, filter: RunFilter): boolean {
  return isStop(action, filter) || endsKey(action, filter);
}

function planOf(action: BulkAction, { count, filter }: CountedRuns): string {
  return `${counted(count, "run")} to ${action}${endsKey(action, filter) ? ", and the key's plain jobs" : ""}`;
}

/** @param command the command line that carries the action out. */
export function printPlan({ io, json }: RunsContext, action: BulkAction, runs: CountedRuns, command: string) {
  const { count, filter } = runs;
  const isEmpty = count === 0 && !endsKey(action, filter);
  if (json) io.out(printableJson({ action, count, command: isEmpty ? undefined : command }));
  else if (isEmpty) io.out(`No runs to ${action}`);
  else io.out(`${planOf(action, runs)}. Nothing has changed yet. To go on:\n${command}`);
}

/** A worker carries out the first three. */
const DONE: Readonly<Record<BulkAction, string>> = {
  cancel: "Asked to cancel",
  pause: "Asked to pause",
  resume: "Asked to resume",
  redrive: "Redrove",
  restart: "Restarted",
  delete: "Deleted",
};

/** Returns the exit code. Prints the result so far also if a request fails. */
export async function act(
  { store, io, json }: RunsContext,
  action: BulkAction,
  runs: CountedRuns,
): Promise<number> {
  const { count, queues, filter } = runs;
  if (!json) io.out(planOf(action, runs));
  // One call without a queue covers all.
  const wholeQueues = store.named.length > 0 ? store.named : [undefined];
  let all: BulkResult = { changed: 0, refused: [] };
  try {
    for (const queue of takesAll(action, filter) ? wholeQueues : queues) {
      let page: BulkPage | undefined;
      do {
        const body: object = { ...filter, queue, cursor: page?.cursor };
        page = await store.call<BulkPage>(`/runs/${action}`, { expects: "changed", body });
        all = withPage(all, page);
        io.progress(progressBar(Math.min(count, all.changed + all.refused.length), count, "runs"));
      } while (page.cursor !== undefined);
    }
  } catch (error) {
    io.err("The action has stopped before its end. It is safe to repeat the command");
    throw error;
  } finally {
    const { changed, refused, isIncomplete } = all;
    const text = `${DONE[action]} ${counted(changed, endsKey(action, filter) ? "job" : "run")}, ${refused.length} refused`;
    io.out(json ? printableJson({ action, count, ...all }) : text);
    for (const { queue, id, reason } of refused) io.err(printable(`${queue} ${id}: ${reason}`));
    if (isIncomplete) io.err("Work may be left. Check that a worker is running, and repeat the command");
  }
  return all.refused.length > 0 || all.isIncomplete ? FAILED : 0;
}
