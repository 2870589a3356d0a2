/**
 * Describes the run of a workflow.
 *
 * @module
 */
import type { CallDetails, RunDetails } from "../src/workflow/details.ts";
import { counted } from "./printable.ts";

/** A list shows this many calls, and this many characters of each value or error. */
const MOST_CALLS = 20;
const MOST_LENGTH = 100;

export function shownReason({ status, reason = "" }: RunDetails): string {
  return status === "failed" ? `cannot be resumed: ${reason}` : reason;
}

/** Returns a line for each of the last calls: `charge: step done, 2 attempts: {"id":7}`. */
export function shownCalls(calls: readonly CallDetails[]): string[] {
  const lines = calls.slice(-MOST_CALLS).map(({ name, kind, state, attempts = 0, value, error }) => {
    const outcome = error?.message ?? JSON.stringify(value) ?? "";
    const cut = outcome.length > MOST_LENGTH ? `${outcome.slice(0, MOST_LENGTH)}…` : outcome;
    return `${name}: ${kind} ${state}${attempts > 1 ? `, ${attempts} attempts` : ""}${cut && `: ${cut}`}`;
  });
  const earlier = calls.length - lines.length;
  return earlier > 0 ? [`(${counted(earlier, "earlier call")}, see --json)`, ...lines] : lines;
}
