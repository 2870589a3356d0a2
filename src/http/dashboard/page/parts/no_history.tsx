/**
 * Says why rates and charts are missing, or cover only one worker.
 *
 * @module
 */
import type { JSX } from "preact";
import type { Board } from "../board.ts";

export function NoHistory({ history, notKeptBy }: Board): JSX.Element | null {
  if (history !== undefined && notKeptBy === undefined) return null;
  return (
    <p class="intro no-history">
      {notKeptBy === undefined ? "No history is available" : `The ${notKeptBy} broker keeps no history`}, so{" "}
      {history === undefined
        ? "there are no rates, times or charts. The counts show only the jobs that are in a queue now."
        : "rates, times and charts cover only the worker that serves this page, since its start."}
    </p>
  );
}
