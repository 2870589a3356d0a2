import type { Listing } from "../../job/saved_run.ts";
import type { Status } from "../../job/status.ts";
import type { Call, Journal } from "../journal/journal.ts";
import { undoError } from "../plan.ts";

export type Summary = Pick<Listing, "state" | "step" | "error">;

/** Returns what the list says about a run. The last two arguments say where and why it is blocked. */
export function summaryOf(state: Status, journal: Journal, blockedAt?: Call, reason?: string): Summary {
  const { halt, failedUndos, open, isPaused } = journal;
  if (state === "running" && isPaused && halt === undefined) return { state: "paused" };
  if (state === "blocked") return { state, step: blockedAt?.label, error: reason };
  if (state === "failed") {
    const [undo] = failedUndos;
    const error = undo ? undoError(undo) : halt?.error;
    return { state, step: undo?.label ?? halt?.step, error: error?.message || error?.name };
  }
  const call = state === "retrying" ? [...open].find(({ lastError }) => lastError) : undefined;
  const error = state === "retrying" ? (call?.lastError ?? journal.retries.at(-1)?.error) : undefined;
  return { state, step: call?.label, error: error?.replace(/^\w*Error: /, "") };
}
