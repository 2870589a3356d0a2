/**
 * Runs whose function cannot go on: it does not fit the journal, has broken a rule, or has failed outside its
 * steps.
 *
 * @module
 */
import { describeFailure } from "../errors.ts";
import { retryDelay } from "../job/running/backoff.ts";
import { hashOfCode } from "./code_hash.ts";
import { STUCK_RUN_REASON } from "./plan.ts";
import type { Replay } from "./replay.ts";
import {
  blocked,
  type Conclusion,
  OUTSIDE_STEPS,
  type RunState,
  retrying,
  suspended,
  waiting,
} from "./suspension.ts";
import type { RunText } from "./text.ts";

/** True if the function must not be called: it is in a backoff, or has broken a rule and is unchanged. */
export function isHeldBack({ text, journal, workflow, now }: RunState): boolean {
  const { brokenBy } = text.fields;
  return brokenBy ? brokenBy === hashOfCode(workflow) : (journal.retries.at(-1)?.until ?? 0) > now;
}

export function allowReplay(text: RunText): void {
  if (text.fields.brokenBy) text.set({ brokenBy: "" });
}

/** Concludes the delivery. The next one begins at `until`, or sooner. */
export function stalled(
  run: RunState,
  { failedRead, hasBrokenRule, blockedAt }: Replay,
  reason: string,
  until: number,
): Conclusion {
  const { journal, text, workflow, context, log, now } = run;
  if (failedRead !== undefined) {
    const [attempt, error] = [journal.retries.length + 1, describeFailure(failedRead.error)];
    const random = (): number => context.platform.random();
    const retryInMs = retryDelay({ ...workflow.steps, attempt, random, log }, failedRead.error);
    log.warn("The code outside steps has failed, and runs again", { attempt, error, retryInMs });
    const site = { kind: "step", id: run.delivery.id, step: OUTSIDE_STEPS, attempt, isFinal: false } as const;
    context.failed(failedRead.error, site);
    journal.add({ type: "retry", at: now, error, until: now + retryInMs });
  }
  const retryAt = journal.retries.at(-1)?.until ?? 0;
  if (failedRead || retryAt > now)
    return retrying(journal, (last) => waiting(last, Math.min(until, retryAt)));
  if (hasBrokenRule || reason === STUCK_RUN_REASON) text.set({ brokenBy: hashOfCode(workflow) });
  return blocked(
    run,
    reason,
    (last, delayMs) => suspended(last, Math.min(until, now + delayMs)),
    blockedAt?.label,
  );
}
