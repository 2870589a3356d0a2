/**
 * Steps whose worker has vanished. Their later attempts run alone, as `loop/last_chances.ts` describes.
 *
 * @module
 */
import type { StepSettings } from "../define/workflow.ts";
import { isAloneAfterCrash } from "../job/saved.ts";
import type { CallOutcome } from "../job/saved_run.ts";
import type { Attempts } from "./attempts.ts";
import type { Call, Journal } from "./journal/journal.ts";
import { controlsIn } from "./journal/signals.ts";
import type { RunState } from "./suspension.ts";
import type { RunText } from "./text.ts";

const CRASHED = "The worker vanished during the attempt";

/** Counts the attempt. Returns the step's outcome if that was its last. */
export function chargeCrash(
  { text, signals }: RunState,
  attempts: Attempts,
  call: Call,
  settings: StepSettings,
): CallOutcome | undefined {
  // A step whose start may be newer than a cancel may never have begun, and must not do so now.
  const isNewer = controlsIn(signals).some(({ version = Infinity }) => version <= (call.startVersion ?? -1));
  const outcome = attempts.fail(call, settings, new Error(CRASHED), isNewer ? "silent" : "cut");
  if (outcome === undefined && isAloneAfterCrash(call.failures + 1, settings.maxAttempts))
    text.set({ aloneFor: [...(text.fields.aloneFor ?? []), call.number] });
  return outcome;
}

/** True while a step has to run alone. Forgets the steps that get no further attempt. */
export function mustRunAlone(text: RunText, { calls, open, unsure }: Journal): boolean {
  const aloneFor = text.fields.aloneFor?.filter((number) => {
    const step = calls[number];
    return step?.failures && step.outcome === undefined && (open.has(step) || unsure.has(step));
  });
  if (aloneFor) text.set({ aloneFor });
  return Boolean(aloneFor?.length);
}
