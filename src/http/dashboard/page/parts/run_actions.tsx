/**
 * The buttons that control one run. All are always there, so that none moves under a pointer.
 *
 * @module
 */

import type { JSX } from "preact";
import type { RunDetails } from "../../../../workflow/journal/details.ts";
import { runNow } from "../actions/one_job.tsx";
import { type Job, ownQuery, post, queuePath } from "../api.ts";
import { visible } from "../format.ts";
import { queryOf } from "../route.ts";
import { ActionButton } from "./action_button.tsx";
import { act, ask } from "./dialog.tsx";

interface RunActionsProps {
  readonly job: Job;
  readonly run: RunDetails;
  onDeleted(): void;
  onRestarted(): void;
}

const WARNINGS = {
  Cancel: "stops, and a worker undoes its finished steps.",
  Delete: "is deleted with its values. Its steps are not undone.",
  Restart: "runs its steps again with new idempotency keys. They are not undone first.",
};

export function RunActions({
  job,
  run: { status, reason },
  onDeleted,
  onRestarted,
}: RunActionsProps): JSX.Element {
  const { queue, id, state, waitingFor = [], waitsFor, waitReason } = job;
  const send = async (verb: string, from?: unknown): Promise<string> => {
    const path = queuePath(queue, "jobs", id, verb.toLowerCase()) + queryOf(ownQuery(job));
    await post(path, from ? { from } : undefined);
    if (verb === "Restart") onRestarted();
    if (verb === "Delete") onDeleted();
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
  const hasEnded = state === "done" || state === "dead";
  const ending = hasEnded ? "Delete" : "Cancel";
  const canResume = status === "paused" || status === "blocked" || (status === "failed" && !reason);
  const canPause = !hasEnded && !canResume && waitsFor === undefined;
  const isDelayed =
    status === "delayed" ||
    (!canResume && waitingFor.some(({ kind }) => kind === "sleep" || kind === "retry"));
  return (
    <div class="actions even">
      <ActionButton icon={hasEnded ? "remove" : "cross"} onClick={() => confirm(ending)}>
        {ending}
      </ActionButton>
      <ActionButton
        icon="again"
        applies={hasEnded || status === "blocked"}
        onClick={() => confirm("Restart")}
      >
        Restart
      </ActionButton>
      <ActionButton icon="pause" applies={canPause} onClick={() => act(() => send("Pause"))}>
        Pause
      </ActionButton>
      <ActionButton
        icon="play"
        class={canResume ? "primary" : ""}
        applies={canResume}
        onClick={() => act(() => send("Resume"))}
      >
        Resume
      </ActionButton>
      <ActionButton icon="bolt" applies={isDelayed && waitReason === undefined} onClick={() => runNow(job)}>
        Run now
      </ActionButton>
    </div>
  );
}
