/**
 * The buttons that act on the runs that match a filter. They keep their places while the list changes.
 *
 * @module
 */
import type { JSX } from "preact";
import {
  ACTS_ON,
  endsKey,
  isStop,
  type ListedRun,
  type RunFilter,
  refuses,
} from "../../../../job/list/types.ts";
import { eraseKey } from "../actions/erase.tsx";
import { retryNow } from "../actions/many_jobs.tsx";
import { changeRuns, RUN_ACTIONS, type RunAction, stopAllWork } from "../actions/many_runs.tsx";
import { capital, visible } from "../format.ts";
import { ActionButton } from "./action_button.tsx";

interface BulkActionsProps {
  readonly filter: RunFilter;
  /** All runs that match the filter. Undefined if they are too many to know. */
  readonly runs: readonly ListedRun[] | undefined;
}

export function BulkActions({ filter, runs }: BulkActionsProps): JSX.Element {
  const { state, queue, notUndone: _, ...ofRetries } = filter;
  const retrying =
    runs?.filter((run) => run.state === "retrying") ?? (state === "retrying" ? [{ queue }] : []);
  const [retried, ...others] = new Set(retrying.map((run) => run.queue));
  const applies = (action: RunAction): boolean =>
    runs?.some((run) => ACTS_ON[action].includes(run.state) && !refuses(action, run)) ??
    (!state || ACTS_ON[action].includes(state));
  const erasable = endsKey("cancel", filter) ? filter.key : undefined;
  return (
    <div class="actions">
      {isStop("cancel", filter) && (
        <ActionButton icon="alert" class="stops" onClick={() => stopAllWork(filter)}>
          <span>Stop all work of {visible(filter.key ?? filter.tag ?? "")}</span>
        </ActionButton>
      )}
      {erasable !== undefined && (
        <ActionButton icon="remove" class="stops" onClick={() => eraseKey(erasable)}>
          <span>Erase {visible(erasable)}</span>
        </ActionButton>
      )}
      {(Object.keys(RUN_ACTIONS) as RunAction[]).map((action) => (
        <ActionButton
          key={action}
          icon={RUN_ACTIONS[action].icon}
          applies={applies(action)}
          onClick={() => changeRuns(action, filter)}
        >
          {capital(action)} all
        </ActionButton>
      ))}
      <ActionButton
        icon="bolt"
        applies={retried !== undefined && others.length === 0}
        onClick={() => retried && retryNow(retried, ofRetries)}
      >
        Retry now
      </ActionButton>
    </div>
  );
}
