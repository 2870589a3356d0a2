/**
 * The heart of the engine: decides what a run does next, from its journal and what has happened. Pure.
 *
 * @module
 */
import type { Signal } from "../broker.ts";
import type { CallOutcome, Control, Halt } from "../job/saved_run.ts";
import { isMessage, lengthOf } from "./journal/inbox.ts";
import { type Call, isListening, isStep, isValueLost, type Journal } from "./journal/journal.ts";
import { answeredCalls, newControls } from "./journal/signals.ts";

/** The state of the workflow's function, after it has run as far as it can. */
export interface FunctionState {
  /** Why the function does not fit the journal, or which rule it has broken. */
  readonly blocked: string | undefined;
  /** Set if it has thrown, or has outgrown a limit. */
  readonly halt: Halt | undefined;
  /** True if it has returned, or has called `run.continue`. */
  readonly hasEnded: boolean;
  readonly hasReturned: boolean;
  /** Set if it has ended before the journal does, under `allowReads`: the first call that it has not made. */
  readonly skippedFrom?: number | undefined;
  /** The calls that have lost a `run.race`, each with the length of the script at that time. */
  readonly losers: ReadonlyMap<Call, number>;
  canUndo(call: Call): boolean;
}

/** Everything outside the journal that a decision depends on. Times are Unix milliseconds. */
export interface PlanSituation {
  readonly now: number;
  readonly fn: FunctionState;
  /** The steps that have an attempt in flight. */
  readonly running: { has(call: Call): boolean; readonly size: number };
  /** The steps whose attempts have timed out, and may still bring a value to undo. */
  readonly late?: readonly Call[];
  readonly signals: readonly Signal[];
  /** When the job had exactly these signals. */
  readonly signalsAt: number;
  /** False until the messages that were kept for the run are among the signals. */
  readonly hasTakenKept: boolean;
  readonly deadlineMs: number | undefined;
  /** True once a step has paused the run's key. The run then starts nothing, and returns to its queue. */
  readonly hasPausedKey?: boolean;
  /** The run keeps its worker through a sleep that ends by this time. */
  readonly staysUntil?: number;
}

export type PlanCommand =
  /** Records a request from outside. */
  | { readonly type: "control"; readonly control: Control }
  | { readonly type: "halt"; readonly halt: Halt }
  /** Aborts a step or cancels a child. The function never gets its outcome. */
  | { readonly type: "close"; readonly call: Call }
  /** Records an outcome, and gives it to the function. */
  | { readonly type: "settle"; readonly call: Call; readonly outcome: CallOutcome }
  /** Begins an attempt of a step, or enqueues a job. */
  | { readonly type: "start"; readonly call: Call }
  /** Adds the call that takes back this step or child. */
  | { readonly type: "undo"; readonly call: Call }
  /** Looks whether a cancelled child has begun. If not, its answer could take for ever, and says nothing. */
  | { readonly type: "probe"; readonly call: Call }
  /** Asks the broker for the job's signals. */
  | { readonly type: "refresh" }
  /** Asks it for the messages that were kept for the run. */
  | { readonly type: "takeKept" }
  /** Waits for the running steps, but not beyond this time. */
  | { readonly type: "wait"; readonly until: number }
  /** The rest end the delivery. No step runs then. */
  | { readonly type: "suspend"; readonly until: number }
  | { readonly type: "block"; readonly reason: string; readonly until: number }
  | { readonly type: "restart"; readonly control: Control }
  | { readonly type: "redrive" }
  | { readonly type: "finish" };

/** A signal counts as late if it was sent this long after a timer, in milliseconds. Clocks differ. */
export const CLOCK_SLACK_MS = 1_000;

/** Received messages may fill this many characters of the inbox before the run suspends to remove them. */
const MAX_RECEIVED_LENGTH = 20_000;

/** The longest that a run keeps its worker for a value that is not stored, in milliseconds. */
export const MAX_LATE_MS = 30_000;

const CANCELLED: Halt = {
  reason: "cancelled",
  error: { name: "JobCancelledError", message: "The run was cancelled" },
};
export const RUN_EXPIRED: Halt = {
  reason: "cancelled",
  error: { name: "JobCancelledError", message: "The run expired before it could begin" },
};
const DEADLINE: Halt = {
  reason: "deadline",
  error: { name: "TimeoutError", message: "The run has passed its deadline" },
};
export const STUCK_RUN_ADVICE =
  "Put I/O and timers into run.step, or set allowReads. A limiter or lock that several runs share also causes this, and so does awaiting the loser of a race";
export const STUCK_RUN_REASON = `The workflow awaits something that is not an open call of run. ${STUCK_RUN_ADVICE}`;

/** Returns a command that ends the delivery, or a wait if steps are in flight. */
type Idle = (command: PlanCommand, until?: number) => PlanCommand[];

/** Returns the next commands, at least one. The first rule that applies counts. */
export function plan(journal: Journal, situation: PlanSituation): PlanCommand[] {
  const { now, fn, running, signals, late = [], deadlineMs = Infinity } = situation;
  // Only a run that ends as done can do without the value of a late step.
  const awaitsLate = ({ type }: PlanCommand): boolean =>
    late.some(({ isClosed }) => isClosed || journal.halt || (type !== "finish" && type !== "refresh"));
  const idle: Idle = (command, until = Infinity) => [
    running.size > 0 || awaitsLate(command) ? { type: "wait", until } : command,
  ];
  const controls = newControls(journal, signals);
  const restart = controls.find(({ action }) => action === "restart");
  if (restart !== undefined) return idle({ type: "restart", control: restart });
  if (journal.isFinished) return [{ type: "redrive" }];
  if (controls.length > 0) {
    const commands = controls.map((control): PlanCommand => ({ type: "control", control }));
    const isCancel =
      journal.halt?.reason !== "cancelled" && controls.some(({ action }) => action === "cancel");
    // A run that was failing keeps its error.
    const halt: Halt = { ...(journal.halt ?? CANCELLED), reason: "cancelled" };
    return isCancel ? [...commands, { type: "halt", halt }] : commands;
  }
  const stopped = journal.stopping.size > 0 ? answersOf(journal, signals, ({ isClosed }) => isClosed) : [];
  if (stopped.length > 0) return stopped;
  if (journal.halt !== undefined) return planHalted(journal, situation, idle);

  const isOverdue = now >= journal.since + deadlineMs;
  const deadlineAt = isOverdue ? Infinity : journal.since + deadlineMs;
  // Code that throws before it has repeated the journal is changed code, and no failure of the run.
  const own = fn.blocked === undefined ? (fn.halt ?? haltAfterUndo(journal)) : undefined;
  const halt =
    own ??
    (isOverdue && !(fn.blocked === undefined ? fn.hasReturned : journal.hasReturned) ? DEADLINE : undefined);
  if (halt !== undefined) return [{ type: "halt", halt }];
  if (fn.blocked !== undefined)
    return idle({ type: "block", reason: fn.blocked, until: deadlineAt }, deadlineAt);
  const open = [...journal.open].filter((call) => hasMade(fn, call));
  // The deadline only ends the steps that a function has left behind.
  const closing = close(fn, isOverdue ? open.filter(({ kind }) => kind === "step") : []);
  if (closing.length > 0) return closing;
  if (journal.isPaused) {
    // Unread results would fill the room that the signal to resume needs.
    const results = answersOf(journal, signals, (call) => call.kind === "child" && hasMade(fn, call));
    return results.length > 0 ? results : idle({ type: "suspend", until: deadlineAt }, deadlineAt);
  }

  // The function does not want the value of a loser, so its work must not stay.
  const finished = [...journal.losers].find(
    (call) => journal.undoable.has(call) && fn.canUndo(call) && !running.has(call) && !late.includes(call),
  );
  if (finished !== undefined) return [{ type: "undo", call: finished }];
  const outcomes = planOutcomes(journal, situation, open);
  if (outcomes.length > 0) return outcomes;
  const mayLeave = running.size + late.length === 0 && !fn.hasEnded && journal.received.size > 0;
  if (mayLeave && lengthOf(signals.filter(([name]) => journal.received.has(name))) > MAX_RECEIVED_LENGTH)
    return [{ type: "suspend", until: now }];
  const work = [...open.filter(isUnstarted), ...cutOff(journal, fn)].filter((call) => !running.has(call));
  const due = work.filter(({ kind, dueAt = 0 }) => kind === "child" || dueAt <= now);
  if (due.length > 0 && !situation.hasPausedKey) return start(journal, fn, due);

  // Waits and open children do not hold up a function that has ended, but steps and cancelled children do.
  if (fn.hasEnded && work.length + running.size + journal.stopping.size === 0)
    return idle(finish(journal, situation));
  if (open.length === 0 && !fn.hasEnded)
    return idle({ type: "block", reason: STUCK_RUN_REASON, until: deadlineAt });
  const waiting = [...open, ...work].filter((call) => !running.has(call) && !due.includes(call));
  const until = Math.min(deadlineAt, firstDue(waiting));
  return idle(due.length > 0 ? { type: "suspend", until: now } : pause(journal, situation, until), until);
}

/** Returns why an undo has failed. A closed child has the error in its own record. */
export function undoError({ kind, outcome }: Call): Halt["error"] {
  return (kind === "undo" && outcome?.error) || { name: "Error", message: "An undo of the child has failed" };
}

/** Returns the halt of a run that could not undo the loser of a race. */
function haltAfterUndo({ failedUndos: [undo] }: Journal): Halt | undefined {
  return undo && { reason: "failed", error: undoError(undo), step: undo.label };
}

/** An undo is closed instead if its value has stayed behind on another worker. Its step is then named. */
function start({ calls }: Journal, fn: FunctionState, due: readonly Call[]): PlanCommand[] {
  return due.map((call) => ({
    type: call.of === undefined || fn.canUndo(calls[call.of] as Call) ? "start" : "close",
    call,
  }));
}

/** Closes these calls, and the new losers. */
function close({ losers }: FunctionState, calls: readonly Call[]): PlanCommand[] {
  const lost = [...losers.keys()].filter(({ isClosed }) => !isClosed);
  return [...new Set([...calls, ...lost])].map((call) => ({ type: "close", call }));
}

function answersOf(
  journal: Journal,
  signals: readonly Signal[],
  isWanted: (call: Call) => boolean,
): PlanCommand[] {
  const answers = answeredCalls(
    journal,
    signals.filter((one) => !isMessage(one)),
  );
  return [...answers].flatMap(([call, outcome]) => (isWanted(call) ? { type: "settle", call, outcome } : []));
}

/** Suspends, unless a cancelled child is silent, a sleep is short, or only this worker has an undo's value. */
function pause(
  { open, calls, stopping: [child] }: Journal,
  { now, staysUntil = 0 }: PlanSituation,
  until: number,
): PlanCommand {
  const probeAt = child?.dueAt ?? Infinity;
  if (probeAt <= now) return { type: "probe", call: child as Call };
  const stays = [...open].some(({ kind, of, dueAt = 0 }) =>
    kind === "sleep"
      ? dueAt <= staysUntil
      : of !== undefined && isValueLost(calls[of]?.success) && dueAt <= now + MAX_LATE_MS,
  );
  return { type: stays ? "wait" : "suspend", until: Math.min(until, probeAt) };
}

/**
 * The broker refuses to end a run over a signal that it has not seen. But `run.continue` must not drop the
 * undos of a cancel, so the run looks for signals first.
 */
function finish(journal: Journal, { now, fn, signalsAt, late = [] }: PlanSituation): PlanCommand {
  const continues = journal.halt === undefined && !fn.hasReturned;
  const mustLook = late.length > 0 || (continues && [...journal.undoable].some(({ hasUndo }) => hasUndo));
  return {
    type: mustLook && signalsAt < Math.min(now, journal.entries.at(-1)?.at ?? 0) ? "refresh" : "finish",
  };
}

/** Returns the known outcomes: those from before a rewind, and then signals and timers in their order. */
function planOutcomes(journal: Journal, situation: PlanSituation, open: readonly Call[]): PlanCommand[] {
  const { now, fn, signalsAt, hasTakenKept } = situation;
  if (!hasTakenKept && open.some(({ kind }) => kind === "message")) return [{ type: "takeKept" }];
  // A function that has ended leaves its messages unread.
  const signals = fn.hasEnded ? situation.signals.filter((one) => !isMessage(one)) : situation.signals;
  const timers = open
    .filter((call) => !isUnstarted(call) && (call.dueAt ?? Infinity) <= now)
    .sort((a, b) => (a.dueAt as number) - (b.dueAt as number));
  const held = open.flatMap((call) => (call.outcome ? [[call, call.outcome] as const] : []));
  const lateAt = firstDue(timers) + CLOCK_SLACK_MS;
  // Before that time no signal is late, even if its sender's clock is ahead.
  const sentBy = now > lateAt ? lateAt : Infinity;
  const known =
    held.length > 0
      ? held
      : [...answeredCalls(journal, signals, sentBy)].filter(([call]) => hasMade(fn, call));
  if (known.length > 0) return known.map(([call, outcome]) => ({ type: "settle", call, outcome }));
  if (open.some(isListening)) {
    // A signal that came in time must win against a timer, also against the second one.
    timers.splice(1);
    if ((timers[0]?.dueAt ?? -Infinity) > signalsAt) return [{ type: "refresh" }];
  }
  const timedOut: CallOutcome = { failure: { reason: "timeout", at: now } };
  return timers.map((call) => ({ type: "settle", call, outcome: call.kind === "child" ? timedOut : {} }));
}

/** Closes the function's calls, waits for their ends, and then runs the undos one by one, last call first. */
function planHalted(journal: Journal, situation: PlanSituation, idle: Idle): PlanCommand[] {
  const { now, fn, running } = situation;
  const open = [...journal.open];
  // A job that the function has asked for is still enqueued, unless the run is cancelled.
  const mayEnqueue = !fn.blocked && journal.halt?.reason !== "cancelled";
  const isUnsent = (call: Call): boolean =>
    call.kind === "enqueue" && !call.outcome && mayEnqueue && hasMade(fn, call);
  const closing = close(
    fn,
    open.filter((call) => call.kind !== "undo" && !isUnsent(call)),
  );
  if (closing.length > 0) return closing;
  const undoable = [...journal.undoable];
  const needsFunction = open.length + journal.unsure.size > 0 || undoable.some(({ hasUndo }) => hasUndo);
  if (fn.blocked !== undefined && needsFunction) {
    const reason = `${journal.halt?.error.message}, but its undos cannot run. ${fn.blocked}`;
    return idle({ type: "block", reason, until: Infinity });
  }
  const work = [...open, ...cutOff(journal, fn)].filter((call) => !running.has(call));
  const due = work.filter(({ dueAt = 0 }) => dueAt <= now);
  if (due.length > 0) return start(journal, fn, due);
  if (work.length + journal.stopping.size > 0)
    return idle(pause(journal, situation, firstDue(work)), firstDue(work));
  const call = fn.blocked === undefined ? undoable.findLast((one) => fn.canUndo(one)) : undefined;
  return idle(call === undefined ? finish(journal, situation) : { type: "undo", call });
}

/** True for a step, and for a job that is not enqueued yet. */
function isUnstarted(call: Call): boolean {
  return isStep(call) || call.kind === "enqueue" || (call.kind === "child" && call.id === undefined);
}

/** Returns the closed steps that may have done work to undo. Only another attempt can find out. */
function cutOff(journal: Journal, fn: FunctionState): Call[] {
  return [...journal.unsure].filter(
    (call) => call.isClosed && call.success === undefined && hasMade(fn, call),
  );
}

/** False for a call that the function has ended before. Its work and its undo are unknown. */
export function hasMade({ skippedFrom = Infinity }: FunctionState, { kind, number }: Call): boolean {
  return number < skippedFrom || kind === "undo";
}

function firstDue(calls: readonly Call[]): number {
  return calls.reduce((first, { dueAt = Infinity }) => Math.min(first, dueAt), Infinity);
}
