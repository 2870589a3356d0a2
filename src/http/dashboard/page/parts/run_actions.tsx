/**
 * The buttons that control one run.
 *
 * @module
 */

import type { JSX } from "preact";
import type { JobDetails } from "../../../../producer/single_jobs.ts";
import type { RunDetails } from "../../../../workflow/journal/details.ts";
import { runNow } from "../actions.tsx";
import { call, ownQuery, queuePath } from "../api.ts";
import { visible } from "../format.ts";
import { queryOf } from "../route.ts";
import { act, ask } from "./dialog.tsx";
import { Icon, type IconName } from "./icon.tsx";

interface RunProps extends Pick<JobDetails, "queue" | "id" | "state" | "waitingFor"> {
  readonly run: RunDetails;
  /** True if it waits for a group of jobs. It cannot be paused then. */
  readonly waitsForGroup: boolean;
}

const WARNINGS = {
  Cancel: "stops, and a worker undoes its finished steps.",
  Delete: "is deleted with its values. Its steps are not undone.",
  Restart: "runs its steps again with new idempotency keys. They are not undone first.",
};

export function RunActions({
  queue,
  id,
  state,
  waitingFor = [],
  waitsForGroup,
  run: { status, reason },
}: RunProps): JSX.Element {
  const send = async (verb: string, from?: unknown): Promise<string> => {
    const query = verb === "Delete" ? queryOf(ownQuery({ state })) : "";
    await call("POST", queuePath(queue, "jobs", id, verb.toLowerCase()) + query, from ? { from } : undefined);
    return verb === "Delete" ? `${id} was deleted` : `Asked to ${verb.toLowerCase()} ${id}`;
  };
  const confirm = (verb: keyof typeof WARNINGS): void =>
    ask(() => ({
      title: `${verb} this run?`,
      text: (
        <>
          <p>
            <code>{visible(id)}</code> {WARNINGS[verb]}
          </p>
          {verb === "Restart" && (
            <label class="field wide">
              From the call
              <input name="from" placeholder="the beginning" autocomplete="off" spellcheck={false} />
            </label>
          )}
        </>
      ),
      verb: `${verb} run`,
      isDangerous: true,
      run: (fields) => send(verb, fields.get("from")),
    }));
  const button = (label: string, icon: IconName, onClick: () => void): JSX.Element => (
    <button type="button" class={label === "Resume" ? "primary" : undefined} onClick={onClick}>
      <Icon name={icon} /> {label}
    </button>
  );
  const hasEnded = state === "done" || state === "dead";
  const canResume = status === "paused" || status === "blocked" || (status === "failed" && !reason);
  const isDelayed =
    status === "delayed" ||
    (!canResume && waitingFor.some(({ kind }) => kind === "sleep" || kind === "retry"));
  return (
    <div class="actions">
      {hasEnded
        ? button("Delete", "remove", () => confirm("Delete"))
        : button("Cancel", "cross", () => confirm("Cancel"))}
      {(hasEnded || status === "blocked") && button("Restart", "again", () => confirm("Restart"))}
      {!hasEnded && !canResume && !waitsForGroup && button("Pause", "pause", () => act(() => send("Pause")))}
      {canResume && button("Resume", "play", () => act(() => send("Resume")))}
      {isDelayed && button("Run now", "play", () => runNow(queue, id))}
    </div>
  );
}
