/**
 * The signals that control a run, and what a job's signals mean to its journal. Pure.
 *
 * @module
 */
import { type Signal, URGENT } from "../../broker.ts";
import type { CallOutcome, Control } from "../../job/saved_run.ts";
import { readAnswer, unstamped } from "../../job/waits/answers.ts";
import { isUsersSignal, readSignal } from "../../job/waits/signal.ts";
import { storedId } from "../../names.ts";
import { isMessage, readMessage, unreadIn } from "./inbox.ts";
import type { Call, Journal } from "./journal.ts";

/** Stands before the JSON of a control. */
const CONTROL = "!";
/** The value of a signal that only lets a run past the rates. */
export const ALARM: string = `${URGENT}{}`;

/** Returns the value of the signal that carries a control. The default id is the signal's name. */
export function controlValue(control: Partial<Control>): string {
  // `URGENT` is `CONTROL` and a space.
  return (control.action === "cancel" ? URGENT : CONTROL) + JSON.stringify(control);
}

/** Returns the controls among a job's signals, oldest first. */
export function controlsIn(signals: readonly Signal[]): Control[] {
  return signals.flatMap(([id, text]) =>
    text[0] === CONTROL && text !== ALARM ? { id, ...JSON.parse(text.slice(1)) } : [],
  );
}

/** True if a cancel is among a job's signals. Never throws for a damaged one. */
export function hasCancel(signals: readonly Signal[]): boolean {
  return signals.some(([, text]) => text.startsWith(URGENT) && text !== ALARM);
}

/** Returns the controls that the run has not carried out. */
export function newControls(journal: Journal, signals: readonly Signal[]): Control[] {
  return controlsIn(signals).filter(({ id }) => !journal.controls.has(id));
}

/**
 * Returns the calls that these signals end, in the order of their arrival. Leaves out later signals. A
 * message comes alone, because the function may ask for the next one by another name.
 */
export function answeredCalls(
  journal: Journal,
  signals: readonly Signal[],
  sentBy = Infinity,
): Map<Call, CallOutcome> {
  const answered = new Map<Call, CallOutcome>();
  if (signals.length === 0) return answered;
  const open = [...journal.open];
  const waits = new Map(open.filter(({ kind }) => kind === "signal").map((one) => [storedId(one.name), one]));
  const children = new Map(journal.children.map((one) => [one.id, one]));
  const receives = Map.groupBy(
    open.filter(({ kind }) => kind === "message"),
    ({ name }) => storedId(name),
  );
  for (const signal of signals) {
    const [name, text] = signal;
    if (isMessage(signal)) {
      if (receives.size === 0 || journal.received.has(name)) continue;
      const message = readMessage(signal);
      const [receive] = receives.get(message.name) ?? [];
      if (receive === undefined) continue;
      // Senders' clocks differ, and no message may overtake a late one.
      if (message.sentAt > sentBy) receives.clear();
      else
        return answered.size > 0 ? answered : answered.set(receive, { value: message.json, message: name });
      continue;
    }
    const call = (isUsersSignal(signal) ? waits : children).get(name);
    if (call === undefined || answered.has(call)) continue;
    if (call.kind === "child") {
      const { answer, at, left } = unstamped(text);
      const { failure } = readAnswer(answer);
      if (at <= sentBy) answered.set(call, failure ? { failure, left } : { value: answer.slice(1), left });
    } else {
      const { json, sentAt } = readSignal(signal);
      if (sentAt <= sentBy) answered.set(call, { value: json });
    }
  }
  return answered;
}

/** Returns the names of the answers, controls and messages that the journal no longer needs. */
export function usedSignals(journal: Journal, signals: readonly Signal[]): string[] {
  const needed = new Set(journal.children.map(({ id }) => id));
  for (const signal of signals) if (newControls(journal, [signal]).length > 0) needed.add(signal[0]);
  for (const [name] of unreadIn(journal, signals)) needed.add(name);
  return signals.flatMap((signal) => (isUsersSignal(signal) || needed.has(signal[0]) ? [] : signal[0]));
}

/** Returns the stored names of the signals that these calls have received. */
export function receivedBy(calls: readonly Call[]): string[] {
  return calls.flatMap(({ kind, name, outcome }) =>
    kind === "signal" && outcome?.value ? storedId(name) : [],
  );
}

/** Returns the open waits for a signal whose name has come as a message, and the reverse. */
export function misaddressed(journal: Journal, signals: readonly Signal[]): Call[] {
  const sent = new Set([
    ...unreadSignals(journal, signals).map((name) => `message ${name}`),
    ...unreadIn(journal, signals).map((one) => `signal ${readMessage(one).name}`),
  ]);
  return [...journal.open].filter(({ kind, name }) => sent.has(`${kind} ${storedId(name)}`));
}

/** Returns the open receives whose message is dropped: its id was used before a restart or `run.continue`. */
export function receivesWithRepeatedId(
  { open, calls, received }: Journal,
  signals: readonly Signal[],
): Call[] {
  const repeats = signals.filter(
    ([id]) => received.has(id) && calls.findLast(({ outcome }) => outcome?.message === id) === undefined,
  );
  const names = new Set(repeats.map((one) => readMessage(one).name));
  return [...open].filter(({ kind, name }) => kind === "message" && names.has(storedId(name)));
}

/** Returns the stored names of users' signals that no wait has received. */
export function unreadSignals({ calls }: Journal, signals: readonly Signal[]): string[] {
  const used = new Set(receivedBy(calls));
  return signals.flatMap((one) => (isUsersSignal(one) && !used.has(one[0]) ? one[0] : []));
}
