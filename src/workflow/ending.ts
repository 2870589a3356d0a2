/**
 * The verdicts of a run whose journal ends, or is taken up again after its end.
 *
 * @module
 */
import {
  type JobMessage,
  type JobRef,
  MAX_ERROR_LENGTH,
  MEMBER_HEADER,
  type Signal,
  type Verdict,
} from "../broker.ts";
import { describeNotUndone, type FailedJob, type NotUndone } from "../define/failed_job.ts";
import { namedError } from "../define/on_error.ts";
import type { ResolvedKeepDone } from "../define/options.ts";
import { lostResult, MAX_RESULT_LENGTH } from "../define/result.ts";
import { encodeValue } from "../define/values.ts";
import { cutErrorText, type JobFailure } from "../errors.ts";
import { storedHeaders } from "../job/enqueue/headers.ts";
import { assertAllFit } from "../job/enqueue/new_jobs.ts";
import { lateWritesMs } from "../job/pages.ts";
import { withFailureJob } from "../job/running/failure_jobs.ts";
import type { Control, Halt, Inheritance, Leftover } from "../job/saved_run.ts";
import { failureMessage, parentOf, resultMessage, stamped, whyOnlyByParent } from "../job/waits/answers.ts";
import { shownId } from "../names.ts";
import { withCause } from "../root_cause.ts";
import { plainError } from "../util/plain_error.ts";
import { inheritanceOf, type NextRun, readMessage, starterIn, unreadIn, withEarly } from "./journal/inbox.ts";
import { Journal, MAX_NAMED } from "./journal/journal.ts";
import { newControls, receivedBy, unreadSignals, usedSignals } from "./journal/signals.ts";
import { beginning, derive } from "./keys.ts";
import { undoError } from "./plan.ts";
import type { Returned } from "./replay.ts";
import { type Conclusion, goingOn, type RunState, setStatus, suspended } from "./suspension.ts";

/** Concludes a run that has nothing left to do. If its result is refused, the run halts instead. */
export async function finished(
  { journal, log, now }: RunState,
  returned: Returned | undefined,
  hasSkippedCalls: boolean = false,
): Promise<Conclusion | undefined> {
  if (journal.halt !== undefined || returned === undefined) return halted(journal, now);
  const dropped = [...journal.open].filter(({ kind }) => kind !== "child").map(({ label }) => label);
  if (dropped.length > 0 && !hasSkippedCalls)
    log.warn("The workflow has returned before these waits. Await them, or use run.race", {
      waits: dropped.slice(0, 10).join(", "),
    });
  try {
    if ("value" in returned) {
      const json = encodeValue(returned.value, "The workflow's result");
      return { verdict: (run) => done(run, json), outcome: { kind: "returned" }, isEnd: true };
    }
    const { queue, job } = returned.next;
    await assertAllFit(queue, [job]);
    const body = encodeValue(job.body, "The body of run.continue");
    return goingOn((run) =>
      begunAgain(run, "continue", journal.since, {
        ...inheritanceOf(journal, unreadOf(run)),
        nextBody: body,
        notUndone: leftByContinue(journal),
      }),
    );
  } catch (error) {
    journal.add({ type: "halt", at: now, reason: "failed", error: plainError(error) });
    return undefined;
  }
}

/** The next journal cannot undo the calls of this one. So it names them, if the run does not end as done. */
function leftByContinue(journal: Journal): NotUndone[] | undefined {
  const named = journal.notUndone();
  const steps = new Set(journal.notUndone(false).map(({ step }) => step));
  for (const { step } of named) steps.delete(step);
  for (const step of [...steps].slice(0, MAX_NAMED)) named.push({ step, reason: "continued" });
  return named.length > 0 ? named : undefined;
}

/** Returns the verdict of a run that is restarted. */
export function restarted(run: RunState, control: Control): Verdict {
  const { context, journal, text, outbox, signals, now } = run;
  const { from } = control;
  journal.add({ type: "control", at: now, ...control });
  // An earlier restart has taken back the call to begin with.
  if (from !== undefined && from >= journal.calls.length) return suspended(run, now);
  const repeated = journal.calls.slice(from).flatMap(({ name, outcome }) => (outcome?.message ? name : []));
  for (const name of new Set(repeated))
    run.log.warn("The restart repeats a receive. Send its message again, with a new id", { name });
  for (const call of journal.children) outbox.cancel(call);
  text.clearStream(lateWritesMs(context.broker));
  if (from !== undefined)
    return rewound(run, from, [...usedSignals(journal, signals), ...receivedBy(journal.calls.slice(from))]);
  const inherited = {
    ...inheritanceOf(journal, unreadOf(run)),
    nextBody: journal.body,
    notUndone: journal.leftByRestart(),
  };
  return begunAgain(run, "restart", now, inherited, control);
}

/** Concludes the delivery of a run that had failed. */
export function redriven(run: RunState): Conclusion {
  const { journal, signals, now } = run;
  const isByParent = newControls(journal, signals).some(({ action }) => action === "resume");
  const why = isByParent ? journal.whyNotResumable() : whyNotRedriven(run);
  if (why === undefined) return goingOn(reopened);
  if (starterOf(run) !== undefined) return goingOn((last) => nextRun(last) as Verdict);
  const failure = failureOf(journal, now);
  const reason = `The run was not resumed, because ${why}. Use restart. ${failure.message}`;
  return {
    verdict: (run) => dead(run, { ...failure, message: reason }),
    outcome: { kind: "dead", reason },
    isEnd: true,
  };
}

function whyNotRedriven({ journal, delivery }: RunState): string | undefined {
  return (
    journal.whyNotResumable() ?? (journal.failedUndos.length > 0 ? undefined : whyOnlyByParent(delivery))
  );
}

function reopened(run: RunState): Verdict {
  const { journal, outbox, signals } = run;
  const verdict = rewound(run, undefined, usedSignals(journal, signals));
  for (const call of journal.children) outbox.resume(call);
  return verdict;
}

/** The next delivery replays the shorter journal. */
function rewound(run: RunState, from: number | undefined, forgets: string[]): Verdict {
  run.journal.add({ type: "rewind", at: run.now, from });
  setStatus(run.text, "running");
  return suspended(run, run.now, forgets);
}

/**
 * The next delivery begins with an empty journal. The deadline counts from `since`.
 *
 * @param cause makes its idempotency keys differ from those of any other next journal.
 */
function begunAgain(
  run: RunState,
  cause: string,
  since: number,
  inherited: Inheritance,
  restart?: Control,
): Verdict {
  const { text, context, signals, now } = run;
  const { seed = text.fields.run, parsed, calls } = run.journal;
  const forgets = [...usedSignals(run.journal, signals), ...receivedBy(calls)];
  if (text.fields.early?.length) text.set({ early: unreadIn(run.journal, text.fields.early) });
  text.clear(context.platform.randomId(), lateWritesMs(context.broker));
  const journal = new Journal([], (entry) => text.add(entry));
  journal.add(beginning(since, derive([seed, cause]), inherited));
  if (restart && parsed) journal.add({ ...parsed, type: "body", at: now });
  if (restart) journal.add({ type: "control", at: now, ...restart });
  return suspended({ ...run, journal }, now, forgets);
}

function unreadOf({ journal, text, signals }: RunState): Signal[] {
  return unreadIn(journal, withEarly(text.fields, signals));
}

function starterOf(run: RunState): Signal | undefined {
  return parentOf(run.delivery) ? undefined : starterIn(run.journal, unreadOf(run));
}

/** Begins the next run under this id, if a message that was sent with `again` is unread. */
function nextRun(run: RunState): Verdict | undefined {
  const starter = starterOf(run);
  if (starter === undefined) return undefined;
  const {
    body: nextBody,
    key,
    tags = [],
    headers = {},
  } = JSON.parse(readMessage(starter).next as string) as NextRun;
  const { job, log } = run;
  if (key !== job.key || !tags.every((tag) => job.tags.includes(tag)))
    log.error("The next run keeps the key and tags of the last. Pass the same ones for one id");
  run.text.set({ nextHeaders: storedHeaders(headers, "for a next run") });
  run.text.clearStream(lateWritesMs(run.context.broker));
  return begunAgain(run, starter[0], run.now, {
    ...inheritanceOf(run.journal, unreadOf(run), starter),
    nextBody,
  });
}

/** Returns the verdict of a run whose function has returned this JSON. */
function done(run: RunState, json: string): Verdict {
  const { unreadSignals: signals = [] } = reportLooseEnds(run);
  // A next run inherits the messages.
  const messages = starterOf(run) ? [] : unreadOf(run).map((one) => shownId(readMessage(one).name));
  const unread = [...new Set([...signals, ...messages])].slice(0, MAX_NAMED).join(", ");
  // No alert follows, and the sender has heard "delivered".
  if (unread) {
    const error = namedError("UnreadSignalError", `The run has ended without reading: ${unread}`);
    run.context.failed(error, { kind: "unread", id: run.delivery.id, isFinal: true });
  }
  const next = nextRun(run);
  if (next !== undefined) return next;
  const fits = json.length <= MAX_RESULT_LENGTH;
  const result = fits
    ? json
    : lostResult(`It has over ${MAX_RESULT_LENGTH} characters, so only jobs.result can read it`);
  run.journal.add({ type: "finish", at: run.now, value: fits ? undefined : json });
  run.text.set({ status: "done" });
  return withAnswer(acked(run, "done", result), run, (parent) => resultMessage(parent, result));
}

/** Concludes a run that has halted, and whose undos have run. */
function halted(journal: Journal, at: number): Conclusion {
  const { reason, error, step } = journal.halt as Halt;
  const undos = journal.failedUndos.map(({ number, of = number }) => journal.calls[of]?.label as string);
  const failedUndos = undos.length > 0 ? undos.slice(0, 100) : undefined;
  const isCancelled = reason === "cancelled" && undos.length === 0;
  const failure = failureOf(journal, at);
  const thrown = Object.assign(new Error(), error, { stack: failure.stack ?? failure.message });
  return {
    outcome: isCancelled
      ? { kind: "returned", isCancelled }
      : { kind: "threw", error: thrown, isFinal: true, isReported: true },
    isEnd: true,
    verdict(run: RunState): Verdict {
      const alert = {
        reason,
        error,
        step,
        failedUndos,
        ...reportLooseEnds(run),
      };
      // A run that can be resumed keeps its messages.
      const next = isCancelled || whyNotRedriven(run) ? nextRun(run) : undefined;
      if (next !== undefined) return withFailureJob(next, run.context, run.delivery, alert);
      journal.add({ type: "finish", at });
      run.text.set(
        isCancelled
          ? { status: "cancelled" }
          : { status: "failed", failure, reason: whyNotRedriven(run) ?? "", hasFailedUndo: undos.length > 0 },
      );
      const verdict = isCancelled
        ? withAnswer(acked(run, "cancelled"), run, (parent) =>
            failureMessage(parent, { reason: "cancelled", at }),
          )
        : dead(run, failure);
      return withFailureJob(verdict, run.context, run.delivery, alert);
    },
  };
}

/** Concludes a run that keeps killing its worker. Its journal stays as it is, so it can be resumed. */
export function crashed({ now }: RunState, crashes: number): Conclusion {
  const message = `The worker vanished during attempt ${crashes} of ${crashes}; no attempt is left`;
  const error = { name: "Error", message };
  const verdict = (run: RunState): Verdict =>
    withFailureJob(dead(run, { message, error, attempt: crashes, at: now }), run.context, run.delivery, {
      reason: "failed",
      error,
      ...reportLooseEnds(run, false),
    });
  return { verdict, outcome: { kind: "dead", reason: message } };
}

/** Logs the work and the signals that a run leaves, and returns them for an alert. */
function reportLooseEnds(
  { journal, signals, log, context, delivery }: RunState,
  losersOnly?: boolean,
): Pick<FailedJob, "notUndone" | "unreadSignals"> {
  const notUndone = journal
    .notUndone(losersOnly)
    .filter(({ isEarlier }) => !isEarlier)
    .slice(0, MAX_NAMED);
  const unread = unreadSignals(journal, signals).slice(0, MAX_NAMED).map(shownId);
  const calls = notUndone.map(({ step, reason }) => `${step} (${reason})`).join(", ");
  if (calls) log.error("The run has ended with work that was not undone", { calls });
  for (const one of notUndone) {
    const error = namedError("NotUndoneError", describeNotUndone(one));
    context.failed(error, { kind: "notUndone", id: delivery.id, step: one.step, isFinal: true });
  }
  if (unread.length > 0) log.warn("The run has ended with unread signals", { signals: unread.join(", ") });
  return { ...(calls && { notUndone }), ...(unread.length > 0 && { unreadSignals: unread }) };
}

function failureOf(journal: Journal, at: number): JobFailure {
  const { error, step, stack } = journal.halt as Halt;
  const [undo] = journal.failedUndos;
  const cause = `${step === undefined ? "" : `Step "${step}" failed: `}${error.name}: ${error.message}`;
  const message = undo ? `"${undo.label}" failed: ${undoError(undo).message}. ${cause}` : cause;
  const attempt = (journal.calls.find(({ label }) => label === step)?.failures ?? 0) + 1;
  const whole = withCause(message, undo ? undoError(undo) : error, MAX_ERROR_LENGTH);
  return { message: cutErrorText(whole), stack, attempt, at, error, step };
}

function acked(
  { context, delivery, journal, text, signals, log }: RunState,
  member: "done" | "cancelled",
  result?: string,
): Verdict {
  const keep = context.options.keepDone as ResolvedKeepDone;
  // The broker drops the job's signals, so its unread messages move to its record.
  const unread = unreadIn(journal, withEarly(text.fields, signals));
  if (unread.length > 0) {
    text.set({ early: unread });
    log.warn("The run has ended with unread messages. Its record keeps them", { messages: unread.length });
  }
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
  { delivery, journal, text, now }: RunState,
  answer: (parent: JobRef) => JobMessage,
): Verdict {
  const parent = parentOf(delivery);
  if (parent === undefined) return verdict;
  const left = leftoverOf(journal);
  text.set({ left });
  return { ...verdict, messages: [stamped(answer(parent), delivery, now, left)] };
}

function leftoverOf(journal: Journal): Leftover {
  if (journal.failedUndos.length > 0) return "failed-undo";
  if (journal.notUndone(false).length > 0) return "undos";
  // Earlier journals, from before a `run.continue`, may have had steps too.
  return journal.hasWorkWithoutUndo || journal.body !== undefined ? "work" : "nothing";
}
