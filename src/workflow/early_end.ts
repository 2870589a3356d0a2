/**
 * Ends a run whose function has ended before its journal's end, because a read has found other data.
 *
 * @module
 */
import { finished } from "./ending.ts";
import type { Returned } from "./replay.ts";
import type { Conclusion, RunState } from "./suspension.ts";

const ENDED_EARLY =
  "The workflow has ended before a call that it had made earlier. If its own steps change the data that it reads, read that in a step";

/** @param skippedFrom the number of the first call that the function has not repeated. */
export async function finishedEarly(
  run: RunState,
  returned: Returned | undefined,
  skippedFrom: number,
): Promise<Conclusion | undefined> {
  const ending = await finished(run, returned, true);
  if (ending === undefined) return undefined;
  const { journal, log } = run;
  if (returned && !journal.halt) log.warn(ENDED_EARLY, { call: journal.calls[skippedFrom]?.label });
  return {
    ...ending,
    verdict(last) {
      // If the broker refuses this end, the next replay may get further. So no save may have this entry.
      journal.add({ type: "return", at: last.now, skippedFrom });
      return ending.verdict(last);
    },
  };
}
