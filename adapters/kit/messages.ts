/**
 * Signals and messages between jobs, for adapters that are written in TypeScript. See `port/signals.ts`.
 *
 * @module
 */
import {
  ANY_SIGNAL,
  GONE,
  type JobMessage,
  type JobRef,
  type JobState,
  MOST_SIGNALS_LENGTH,
  PARENT_HEADER,
  type Settlement,
  type Signal,
  type SignalResult,
  TOO_LARGE,
  URGENT,
  type Wait,
} from "../../src/broker.ts";

export type SentMessage = JobMessage & { readonly sender: JobRef };

/** The access to a broker's jobs that messages need. */
export interface MessageTarget {
  stateOf(job: JobRef): JobState | undefined;
  /** Adds the signal, unless the job is absent or done. See {@linkcode fittedAnswer}. */
  answer(job: JobRef, signal: Signal): void;
  /** Deletes the job, and sends its {@linkcode messagesOfDeleted}. */
  cancel(job: JobRef): void;
  runNow(job: JobRef): void;
}

/** Carries out a message. Returns the reply to send, if there is one. */
export function carryOutMessage(target: MessageTarget, message: SentMessage): SentMessage | undefined {
  const { sender, queue, id } = message;
  if (message.kind === "answer") target.answer(message, [sender.id, message.value]);
  else if (message.kind === "cancel") target.cancel(message);
  else {
    const state = target.stateOf(message) ?? "done";
    if (state === "dead" && message.kind === "revive") target.runNow(message);
    else if (state === "dead" || state === "done")
      return { ...sender, kind: "answer", value: GONE, sender: { queue, id } };
  }
  return undefined;
}

/** Returns the messages for the parent and the children of a job that was cancelled, cleared or replaced. */
export function messagesOfDeleted(
  sender: JobRef,
  headers: Readonly<Record<string, string>>,
  children: readonly JobRef[] = [],
): SentMessage[] {
  const messages = children.map((child): SentMessage => ({ ...child, kind: "cancel", sender }));
  const [queue, id] = headers[PARENT_HEADER]?.split("|") ?? [];
  if (queue && id) messages.push({ queue, id, kind: "answer", value: GONE, sender });
  return messages;
}

/** Returns the result of `signal` for a job with these signals. */
export function resultOfSignal(
  signals: readonly Signal[],
  added: Signal,
  reserve = 0,
  isRefused = false,
): SignalResult {
  if (signals.some(([name]) => name === added[0])) return "repeated";
  if (isRefused) return "dead";
  return lengthOf([...signals, added]) > MOST_SIGNALS_LENGTH - reserve ? "full" : "delivered";
}

/** Returns an answer as it is stored for a job with these signals. */
export function fittedAnswer(signals: readonly Signal[], answer: Signal): Signal {
  return lengthOf([...signals, answer]) > 2 * MOST_SIGNALS_LENGTH ? [answer[0], TOO_LARGE] : answer;
}

/** True if a signal that ends this wait arrived while the job was held. */
export function isOverAlready({ names, seen }: Wait, signals: readonly Signal[]): boolean {
  return signals.slice(seen).some(([name]) => isAwaited(names, name));
}

/** Returns `Commit.seen`, unless this kind of verdict ignores it. */
export function seenBy({ kind, seen }: Settlement["verdict"]): number | undefined {
  return kind === "retry" || kind === "release" ? undefined : seen;
}

/** True if the verdict's result is `unseen` for a held job with these signals. */
export function hasUnseen(verdict: Settlement["verdict"], signals: readonly Signal[] | undefined): boolean {
  return signals !== undefined && signals.length > (seenBy(verdict) ?? Infinity);
}

/** True if these signals let their job past the rates. */
export function isUrgent(signals: readonly Signal[] = []): boolean {
  return signals.some(([, value]) => value.startsWith(URGENT));
}

/** True if a signal of this name ends a wait with these names. */
export function isAwaited(names: readonly string[], name: string): boolean {
  return names.includes(name) || names.includes(ANY_SIGNAL);
}

/** Returns the signals that a job has after this wait. */
export function signalsAfter({ forgets, seen }: Wait, signals: readonly Signal[]): readonly Signal[] {
  const names = new Set(forgets);
  return signals.filter(([name], index) => index >= seen || !names.has(name));
}

function lengthOf(signals: readonly Signal[]): number {
  return signals.reduce((sum, [name, value]) => sum + name.length + value.length, 0);
}
