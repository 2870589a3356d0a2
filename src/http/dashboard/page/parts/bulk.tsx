/**
 * Acts on all runs that match a filter. Shows their count first, then the progress, then the refusals.
 *
 * @module
 */
import type { JSX } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import type { BulkPage, ListedRun, RunFilter } from "../../../../job/list/types.ts";
import { ACTS_ON, endsKey, isStop, refuses, withPage } from "../../../../job/list/types.ts";
import { RetryNow } from "../actions.tsx";
import { call, refresh } from "../api.ts";
import { count, counted, visible } from "../format.ts";
import { replaceSearch } from "../route.ts";
import { linkToRuns, RUNS_PER_PAGE, readRuns, runsPath } from "../run_list.ts";
import { Modal } from "./dialog.tsx";
import { Icon } from "./icon.tsx";
import { JobLink, ShortList } from "./waits.tsx";

/** `resume` also takes the failed runs, so `redrive` needs no button. */
const ACTIONS = {
  cancel: ["Cancel", "cross", "cancelled", "They stop, and a worker undoes their finished steps."],
  pause: ["Pause", "pause", "paused", "Running steps finish, and nothing new starts."],
  restart: ["Restart", "again", "restarted", "All their steps run again, and are not undone first."],
  resume: ["Resume", "play", "resumed", "They go on where they stopped. Finished steps do not run again."],
} as const;

type Action = keyof typeof ACTIONS;

interface BulkActionsProps {
  readonly filter: RunFilter;
  /** All runs that match the filter. Undefined if they are too many to know. */
  readonly runs: readonly ListedRun[] | undefined;
}

export function BulkActions({ filter, runs }: BulkActionsProps): JSX.Element {
  // The dialog keeps the filter that it was opened with.
  const [asked, setAsked] = useState<{ readonly action: Action; readonly filter: RunFilter }>();
  const { state, queue, notUndone: _, ...ofRetries } = filter;
  const retrying =
    runs?.filter((run) => run.state === "retrying") ?? (state === "retrying" ? [{ queue }] : []);
  const [retried, ...others] = new Set(retrying.map((run) => run.queue));
  const actions = (Object.keys(ACTIONS) as Action[]).filter(
    (one) =>
      runs?.some((run) => ACTS_ON[one].includes(run.state) && !refuses(one, run)) ??
      (!state || ACTS_ON[one].includes(state)),
  );
  return (
    <div class="actions">
      {actions.map((action) => (
        <button key={action} type="button" onClick={() => setAsked({ action, filter })}>
          <Icon name={ACTIONS[action][1]} /> {ACTIONS[action][0]} all
        </button>
      ))}
      {retried !== undefined && others.length === 0 && <RetryNow queue={retried} filter={ofRetries} />}
      {asked && <Bulk {...asked} close={() => setAsked(undefined)} />}
    </div>
  );
}

interface Tally extends BulkPage {
  readonly phase: "counting" | "counted" | "acting" | "stopping" | "stopped" | "ended";
  readonly total: number;
  /** The runs that the action will refuse. They are not in the total. */
  readonly others: number;
  /** Just after the newest run that was counted. Later runs, and those that were restarted, stay out. */
  readonly until?: number | undefined;
  readonly error?: string | undefined;
}

interface BulkProps {
  readonly action: Action;
  readonly filter: RunFilter;
  close(): void;
}

function useBulk(action: Action, filter: RunFilter) {
  const [, show] = useState<Tally>();
  const tally = useRef<Tally>({ phase: "counting", total: 0, others: 0, changed: 0, refused: [] });
  const update = (change: Partial<Tally>) => {
    tally.current = { ...tally.current, ...change };
    show(tally.current);
  };

  async function countAll(signal: AbortSignal): Promise<void> {
    let cursor: string | undefined;
    do {
      const page = await readRuns(runsPath(filter, RUNS_PER_PAGE, cursor), signal);
      const runs = page.runs.filter(({ state }) => ACTS_ON[action].includes(state));
      const left = runs.filter((run) => refuses(action, run)).length;
      const { total, others, until = runs[0] && runs[0].enqueuedAt + 1 } = tally.current;
      update({ total: total + runs.length - left, others: others + left, until });
      cursor = page.cursor;
    } while (cursor !== undefined);
    update({ phase: "counted" });
  }

  async function act(): Promise<void> {
    // A stop also takes the successors of the counted runs.
    const bounded = isStop(action, filter) ? { ...filter } : { ...filter, until: tally.current.until };
    // The address keeps `until` until the end, so a new try after a reload has it too.
    replaceSearch(["runs"], bounded);
    update({ phase: "acting", error: undefined });
    try {
      while (tally.current.phase === "acting") {
        const { cursor } = tally.current;
        const page = await call<BulkPage>("POST", `v1/runs/${action}`, { ...bounded, cursor });
        update({
          cursor: page.cursor,
          ...withPage(tally.current, page),
          ...(page.cursor === undefined && { phase: "ended" }),
        });
      }
    } catch (error) {
      update({ error: (error as Error).message });
    }
    if (tally.current.phase !== "ended") update({ phase: "stopped" });
    else if (location.hash === linkToRuns(bounded)) replaceSearch(["runs"], { ...filter });
    refresh();
  }

  const stop = () => update({ phase: "stopping" });
  useEffect(() => {
    const ending = new AbortController();
    countAll(ending.signal).catch(({ message }) => update({ error: message }));
    return () => {
      ending.abort();
      stop();
    };
  }, []);
  return { ...tally.current, act, stop };
}

function Bulk({ action, filter, close }: BulkProps) {
  const { phase, total, others, changed, refused, isIncomplete, error, act, stop } = useBulk(action, filter);
  const [verb, , done, effect] = ACTIONS[action];
  const runs = counted(Math.max(total, changed), "run");
  const states = filter.state ?? new Intl.ListFormat("en", { type: "disjunction" }).format(ACTS_ON[action]);
  const hasBegun = phase !== "counting" && phase !== "counted";
  const isBusy = phase === "acting" || phase === "stopping";
  const title =
    phase === "counting"
      ? `Counting: ${runs} so far`
      : hasBegun
        ? `${count(changed)} of ${runs} ${done}`
        : total === 0
          ? `No run to ${action}`
          : `${verb} ${runs}?`;
  return (
    <Modal title={title} close={close}>
      <div class="question">
        {hasBegun ? (
          <progress
            aria-label="Progress"
            max={total}
            value={phase === "ended" ? total : changed + refused.length}
          />
        ) : (
          <p>
            This takes the runs that match the filter and are {states}. {effect}
            {endsKey(action, filter) && " Plain jobs with this key are deleted too."}
            {others > 0 && ` It leaves out ${counted(others, "run")} that cannot be ${done} here.`}
          </p>
        )}
        {phase === "stopped" && <p>It has stopped. You can continue safely.</p>}
        {isIncomplete && (
          <p class="error" role="alert">
            Work may be left. Check that a worker is running, and cancel again.
          </p>
        )}
        {phase === "ended" && changed + refused.length < total + others && (
          <p>The others no longer matched.</p>
        )}
        {refused.length > 0 && (
          <section>
            <h3>{count(refused.length)} refused</h3>
            <ShortList>
              {refused.map(({ queue, id, reason }) => (
                <li key={`${queue} ${id}`}>
                  <JobLink queue={queue} id={id} /> {visible(reason)}
                </li>
              ))}
            </ShortList>
          </section>
        )}
      </div>
      {error !== undefined && (
        <p class="error" role="alert">
          {error}
        </p>
      )}
      <footer>
        <button type="button" onClick={isBusy ? stop : close}>
          {isBusy ? "Stop" : "Close"}
        </button>
        {((phase === "counted" && total > 0) || phase === "stopped") && (
          <button
            type="button"
            class={action === "cancel" || action === "restart" ? "danger" : "primary"}
            onClick={act}
          >
            {hasBegun ? "Continue" : `${verb} ${runs}`}
          </button>
        )}
      </footer>
    </Modal>
  );
}
