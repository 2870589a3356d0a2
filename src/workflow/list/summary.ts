import { isWaiting } from "../../job/list/types.ts";
import type { Listing } from "../../job/saved_run.ts";
import type { Status } from "../../job/status.ts";
import { rootCause } from "../../root_cause.ts";
import type { Call, Journal } from "../journal/journal.ts";
import { undoError } from "../plan.ts";

export type RunSummary = Pick<
  Listing,
  "state" | "step" | "error" | "failingSince" | "notUndone" | "cannotResume"
>;

/**
 * Returns what the list says about a run.
 *
 * @param reason why it is blocked, or why it cannot be resumed.
 */
export function runSummaryOf(state: Status, journal: Journal, blockedAt?: Call, reason?: string): RunSummary {
  const { halt, failedUndos, open, isPaused, calls, retries } = journal;
  if (state === "running" && isPaused && halt === undefined) return { state: "paused" };
  if (state === "blocked") return { state, step: blockedAt?.label, error: reason };
  if (state === "done" || state === "cancelled") return { state, notUndone: journal.notUndone()[0] };
  if (state === "failed") {
    const [undo] = failedUndos;
    const error = undo ? undoError(undo) : halt?.error;
    const step = undo?.label ?? halt?.step;
    return {
      state,
      step,
      error: rootCause(error) || error?.message || error?.name,
      failingSince: calls.find(({ label }) => label === step)?.failingSince,
      notUndone: journal.notUndone(false)[0],
      ...(reason && journal.isFinished && { cannotResume: true }),
    };
  }
  if (isWaiting(state)) {
    // A sleep beside another wait is usually its timeout. Without an index, a loop leaves its entry as it is.
    const waits = [...open].filter(({ kind }) => kind === "signal" || kind === "message" || kind === "child");
    return { state, step: (waits[0] ?? [...open].find(({ kind }) => kind === "sleep"))?.name };
  }
  if (state !== "retrying") return { state };
  const call = [...open].find(({ lastError }) => lastError);
  const error = (call?.lastError ?? retries.at(-1)?.error)?.replace(/^\w*Error: /, "");
  return { state, step: call?.label, error, failingSince: call?.failingSince ?? retries[0]?.at };
}
