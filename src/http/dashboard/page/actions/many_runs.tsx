/**
 * Changes exactly the runs that were counted, or stops all work of a key or a tag.
 *
 * @module
 */
import { ACTS_ON, endsKey, type ListedRun, type RunFilter, refuses } from "../../../../job/list/types.ts";
import { post } from "../api.ts";
import { capital, counted, firstLine } from "../format.ts";
import { filterText } from "../job_filter.ts";
import { askMany } from "../parts/long_action.tsx";
import { replaceSearch } from "../route.ts";
import { linkToRuns, RUNS_PER_PAGE, readRuns, runsPath } from "../run_list.ts";
import { cursorSteps, refSteps, type Step } from "./steps.ts";

/** `resume` also takes the failed runs, so `redrive` needs no button. */
export const RUN_ACTIONS = {
  cancel: {
    icon: "cross",
    outcome: "cancelled",
    effect: "They stop, and a worker undoes their finished steps.",
  },
  pause: { icon: "pause", outcome: "paused", effect: "Running steps finish, and nothing new starts." },
  restart: {
    icon: "again",
    outcome: "restarted",
    effect: "All their steps run again, and are not undone first.",
  },
  resume: {
    icon: "play",
    outcome: "resumed",
    effect: "They go on where they stopped. Finished steps do not run again.",
  },
} as const;

export type RunAction = keyof typeof RUN_ACTIONS;

/** Counts the runs that match, and asks about exactly those. */
export function changeRuns(action: RunAction, filter: RunFilter): void {
  askMany(async ({ signal, setTitle }) => {
    const runs: ListedRun[] = [];
    let cursor: string | undefined;
    do {
      setTitle(`Counting: ${counted(runs.length, "run")} so far`);
      const page = await readRuns(runsPath(filter, RUNS_PER_PAGE, cursor), signal);
      runs.push(...page.runs.filter(({ state }) => ACTS_ON[action].includes(state)));
      cursor = page.cursor;
    } while (cursor !== undefined);
    // Runs that will be refused are not counted. They are still sent, because only the server can say why.
    const others = runs.filter((run) => refuses(action, run)).length;
    const total = runs.length - others;
    const { outcome, effect } = RUN_ACTIONS[action];
    const verb = `${capital(action)} ${counted(total, "run")}`;
    const states = filter.state ?? new Intl.ListFormat("en", { type: "disjunction" }).format(ACTS_ON[action]);
    return {
      ...{ total, outcome, verb, noun: "run" },
      title: total === 0 ? `No run to ${action}` : `${verb}?`,
      text: (
        <p>
          This takes the runs that match the filter now, and are {states}. {effect}
          {others > 0 && ` It leaves out ${counted(others, "run")} that cannot be ${outcome} here.`}
        </p>
      ),
      isDangerous: action === "cancel" || action === "restart",
      step: runSteps(action, filter, runs),
    };
  });
}

/** Until the last step, the address leaves out newer runs. Otherwise a reload would restart some twice. */
function runSteps(action: RunAction, filter: RunFilter, runs: readonly ListedRun[]): Step {
  const bounded = { ...filter, until: (runs[0]?.enqueuedAt ?? 0) + 1 };
  const step = refSteps(runs, (queue, refs, requestId) =>
    post(`v1/runs/${action}`, { ...filter, queue, refs, requestId }),
  );
  let hasBegun = false;
  return async () => {
    if (!hasBegun) replaceSearch(["runs"], bounded);
    hasBegun = true;
    const tally = await step();
    if (tally.isDone && location.hash === linkToRuns(bounded)) replaceSearch(["runs"], { ...filter });
    return tally;
  };
}

/** A stop also takes successors and plain jobs, so its question names no number. */
export function stopAllWork(filter: RunFilter): void {
  askMany(({ queues }) => {
    const searched = queues
      .filter(({ queue, served }) => served !== false && queue === (filter.queue ?? queue))
      .map(({ queue }) => queue);
    return {
      title: `Stop all work of ${firstLine(filter.key ?? filter.tag ?? "", 40)}?`,
      text: (
        <>
          <p>
            This cancels <strong>all unfinished runs {filterText(filter)}</strong>
            {filter.queue && ` in ${filter.queue}`}, also those that are not listed yet, and their successors.
            A worker undoes their finished steps, but not while their queue or key is paused.
          </p>
          <p>
            {endsKey("cancel", filter) ? (
              <>
                It also deletes <strong>all unfinished plain jobs with this key</strong>, and stops the
                running ones. It searches {new Intl.ListFormat("en").format(searched)}.
              </>
            ) : (
              "Plain jobs have no tags, so they stay."
            )}{" "}
            This cannot be undone.
          </p>
        </>
      ),
      verb: "Stop all work",
      isDangerous: true,
      noun: endsKey("cancel", filter) ? "job" : "run",
      outcome: "cancelled",
      step: cursorSteps((cursor) => post("v1/runs/cancel", { ...filter, cursor })),
      ifIncomplete: "Work may be left. Check that a worker is running, and stop it again.",
    };
  });
}
