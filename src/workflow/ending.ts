/**
 * The verdicts of a run whose journal ends, or is taken up again after its end.
 *
 * @module
 */
import { type JobMessage, type JobRef, MEMBER_HEADER, type Verdict } from "../broker.ts";
import type { KeepDoneOptions } from "../define/options.ts";
import { lostResult, MOST_RESULT_LENGTH } from "../define/result.ts";
import type { Control, Halt } from "../define/saved_run.ts";
import { encodeValue } from "../define/values.ts";
import { assertAllFit } from "../enqueue/new_jobs.ts";
import { cutErrorText, type JobFailure } from "../errors.ts";
import { plainError } from "../util/plain_error.ts";
import { failureMessage, parentOf, resultMessage } from "../waits/answers.ts";
import type { Ending } from "../worker/engine.ts";
import { withFailureJob } from "../worker/failure_jobs.ts";
import { Journal } from "./journal.ts";
import type { Returned } from "./replay.ts";
import { receivedBy, usedSignals } from "./signals.ts";
import { type RunState, setStatus, suspended } from "./suspension.ts";

/** Returns the ending of a run that has nothing left to do. If its result is refused, it halts instead. */
export async function finished(run: RunState, returned: Returned | undefined): Promise<Ending | undefined> {
  if (run.journal.halt !== undefined || returned === undefined) return halted(run);
  try {
    if ("value" in returned) return done(run, encodeValue(returned.value, "The workflow's result"));
    const { queue, job } = returned.next;
    await assertAllFit(queue, [job]);
    return begunAgain(run, encodeValue(job.body, "The body of run.continue"));
  } catch (error) {
    run.journal.add({ type: "halt", at: run.now, reason: "failed", error: plainError(error) });
    return undefined;
  }
}

/** Returns undefined if an earlier restart has taken back the call to begin with. */
export function restarted(run: RunState, control: Control): Ending | undefined {
  const { journal, text, outbox, signals, now } = run;
  const { from } = control;
  journal.add({ type: "control", at: now, ...control });
  if (from !== undefined && from >= journal.calls.length) return undefined;
  for (const call of journal.open) if (call.id !== undefined) outbox.cancel(call);
  if (from === undefined) return begunAgain(run, journal.body);
  text.removeOutput(([, after]) => after > from);
  return rewound(run, from, [...usedSignals(journal, signals), ...receivedBy(journal.calls.slice(from))]);
}

/** Returns the ending of a failed run that is delivered again. */
export function redriven(run: RunState): Ending {
  const { journal, outbox, signals } = run;
  const why = journal.whyNotResumable();
  if (why !== undefined) return refused(run, why);
  const ending = rewound(run, undefined, usedSignals(journal, signals));
  for (const call of journal.open) if (call.id !== undefined) outbox.tell(call, "revive");
  return ending;
}

/** The next delivery replays the shorter journal. */
function rewound(run: RunState, from: number | undefined, forgets: string[]): Ending {
  run.journal.add({ type: "rewind", at: run.now, from });
  setStatus(run.text, "running");
  return suspended(run, run.now, forgets);
}

/** The next delivery begins with an empty journal. */
function begunAgain(run: RunState, body: string | undefined): Ending {
  const { text, context, signals, now } = run;
  const forgets = [...usedSignals(run.journal, signals), ...receivedBy(run.journal.calls)];
  text.clear(context.platform.randomId());
  const journal = new Journal([], (entry) => text.add(entry));
  journal.add({ type: "begin", at: now, body });
  return suspended({ ...run, journal }, now, forgets);
}

/** Returns the ending of a run whose function has returned this JSON. */
function done(run: RunState, json: string): Ending {
  const fits = json.length <= MOST_RESULT_LENGTH;
  const result = fits
    ? json
    : lostResult(`It has over ${MOST_RESULT_LENGTH} characters, so only jobs.result can read it`);
  run.journal.add({ type: "finish", at: run.now, value: fits ? undefined : json });
  run.text.set({ status: "done" });
  const verdict = acked(run, "done", result);
  return {
    verdict: withAnswer(verdict, run, (parent) => resultMessage(parent, result)),
    outcome: { kind: "returned" },
  };
}

/** Returns the ending of a run that has halted, and whose undos have run. */
function halted(run: RunState): Ending {
  const { journal, text, context, delivery, now } = run;
  const { reason, error, step } = journal.halt as Halt;
  const undos = journal.failedUndos.map(({ of }) => journal.calls[of as number]?.label as string);
  const isCancelled = reason === "cancelled" && undos.length === 0;
  journal.add({ type: "finish", at: now });
  const failure = failureOf(journal, now);
  text.set(
    isCancelled
      ? { status: "cancelled" }
      : { status: "failed", failure, reason: journal.whyNotResumable() ?? "" },
  );
  const verdict = isCancelled
    ? withAnswer(acked(run, "cancelled"), run, (parent) =>
        failureMessage(parent, { reason: "cancelled", at: now }),
      )
    : dead(run, failure);
  const failedUndos = undos.length > 0 ? undos.slice(0, 100) : undefined;
  const thrown = Object.assign(new Error(), error, { stack: failure.stack ?? failure.message });
  return {
    verdict: withFailureJob(verdict, context, delivery, { reason, error, step, failedUndos }),
    outcome: isCancelled ? { kind: "returned" } : { kind: "threw", error: thrown, isFinal: true },
  };
}

/** Returns the ending of a failed run that was redriven, and must not go on. */
function refused(run: RunState, why: string): Ending {
  const failure = failureOf(run.journal, run.now);
  const reason = `The run was not resumed, because ${why}. Use restart. ${failure.message}`;
  return { verdict: dead(run, { ...failure, message: reason }), outcome: { kind: "dead", reason } };
}

function failureOf(journal: Journal, at: number): JobFailure {
  const { error, step, stack } = journal.halt as Halt;
  const [undo] = journal.failedUndos;
  const cause = `${step === undefined ? "" : `Step "${step}" failed: `}${error.name}: ${error.message}`;
  const message = undo ? `"${undo.label}" failed: ${undo.outcome?.error?.message}. ${cause}` : cause;
  const attempt = (journal.calls.find(({ label }) => label === step)?.failures ?? 0) + 1;
  return { message: cutErrorText(message), stack, attempt, at, error, step };
}

function acked({ context, delivery }: RunState, member: "done" | "cancelled", result?: string): Verdict {
  const keep = context.options.keepDone as Required<KeepDoneOptions>;
  const isMember = MEMBER_HEADER in delivery.headers;
  return { kind: "ack", keep: { ...keep, result }, keepIdMs: keep.forMs, ...(isMember && { member }) };
}

function dead(run: RunState, { stack: _, ...failure }: JobFailure): Verdict {
  const verdict: Verdict = {
    kind: "dead",
    error: cutErrorText(failure.message),
    keepIdMs: run.context.options.keepDone?.forMs,
  };
  return withAnswer(verdict, run, (parent) => failureMessage(parent, { reason: "failed", ...failure }));
}

function withAnswer(
  verdict: Verdict,
  { delivery }: RunState,
  answer: (parent: JobRef) => JobMessage,
): Verdict {
  const parent = parentOf(delivery);
  return parent === undefined ? verdict : { ...verdict, messages: [answer(parent)] };
}
