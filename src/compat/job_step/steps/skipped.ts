/**
 * Warns of saved work that the handler no longer calls. Under a new name, that work is done again.
 *
 * @module
 */

import type { SavedWork } from "../../../job/running/saved_work.ts";
import { isFinal } from "../../../job/saved.ts";
import type { Log } from "../../../log.ts";
import type { Steps } from "./steps.ts";

const SKIPPED =
  "The handler no longer calls a saved step or wait. If it has a new name, it runs again. If it was a fallback or an undo, check its effects";
const MAX_NAMES = 10;

/** Call when the handler has returned or begun to wait. Names each step only once in a job's life. */
export function reportSkipped(work: SavedWork, run: Steps | undefined, log: Log): void {
  const isNew = (key: string, { wasSkipped }: { readonly wasSkipped?: true | undefined }): boolean =>
    !wasSkipped && !run?.calledKeys.has(key);
  const steps = [undefined, ...(run?.finishedKeys ?? [])]
    .flatMap((outer) => work.earlierSteps(outer))
    .filter(([key, record]) => isFinal(record) && isNew(key, record));
  const waits = Object.entries(work.waiting.waits ?? {}).filter(([key, wait]) => isNew(key, wait));
  const keys = [...steps, ...waits].map(([key]) => key);
  if (keys.length === 0) return;
  log.warn(SKIPPED, { steps: keys.slice(0, MAX_NAMES).join(", "), count: keys.length });
  for (const [key] of steps) work.amendStep(key, { wasSkipped: true });
  const marked = waits.map(([key, wait]) => [key, { ...wait, wasSkipped: true }]);
  if (marked.length > 0) work.setWaiting({ waits: { ...work.waiting.waits, ...Object.fromEntries(marked) } });
}
