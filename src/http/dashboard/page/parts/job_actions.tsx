/**
 * The buttons of one plain job. Each has a fixed column, so that none moves under a pointer.
 *
 * @module
 */
import type { JSX } from "preact";
import { redrive, remove, runAgain, runNow } from "../actions/one_job.tsx";
import type { Job } from "../api.ts";
import { ActionButton } from "./action_button.tsx";

/** Explains `cannotCancel`. */
export const CANNOT_DELETE =
  "NATS cannot delete a waiting job by itself if it was enqueued without an id. To delete such jobs in future, give them ids, or add index=true to the broker's URL.";

interface JobActionsProps {
  readonly job: Job;
  onDeleted(): void;
}

export function JobActions({ job, onDeleted }: JobActionsProps): JSX.Element {
  const { state, waitingFor, waitReason, cannotCancel } = job;
  return (
    <div class="actions columns">
      {state !== "done" && (
        <ActionButton
          icon="cross"
          class="deletes"
          applies={!cannotCancel}
          onClick={() => remove(job, onDeleted)}
        >
          {state === "held" ? "Stop" : "Delete"}
        </ActionButton>
      )}
      {state === "delayed" && waitingFor === undefined && waitReason === undefined && (
        <ActionButton icon="play" class="primary" onClick={() => runNow(job)}>
          Run now
        </ActionButton>
      )}
      {state === "dead" && (
        <ActionButton icon="again" class="primary" onClick={() => redrive(job)}>
          Redrive
        </ActionButton>
      )}
      {state === "done" && (
        <ActionButton icon="again" onClick={() => runAgain(job)}>
          Run again
        </ActionButton>
      )}
    </div>
  );
}
