/**
 * The messages of a run. Each is a signal of its job, named after the message's id. The journal knows which
 * of them the run has received. Pure.
 *
 * @module
 */
import type { Signal } from "../../broker.ts";
import type { SavedRun } from "../../job/saved_run.ts";
import { storedId } from "../../names.ts";
import { hashOf } from "../../util/hash.ts";
import type { Journal } from "./journal.ts";

/** Begins the value of a message's signal. */
const MESSAGE = ">";
/** A run's unread messages may have this many characters. The rest of its signals' room is for other uses. */
export const MOST_INBOX_LENGTH = 200_000;
/** `run.continue` keeps the ids of this many received messages. */
export const MOST_REMEMBERED = 10_000;

export interface Message {
  /** The name as brokers store it. */
  readonly name: string;
  readonly json: string;
  /** Unix milliseconds. */
  readonly sentAt: number;
}

export function messageSignal(id: string, name: string, json: string, sentAt: number): Signal {
  return [`~${hashOf(JSON.stringify([name, id]))}`, `${MESSAGE}${sentAt} ${storedId(name)} ${json}`];
}

export function isMessage([, text]: Signal): boolean {
  return text[0] === MESSAGE;
}

export function readMessage([, text]: Signal): Message {
  const [sentAt = "", name = ""] = text.split(" ", 2);
  return { name, json: text.slice(sentAt.length + name.length + 2), sentAt: Number(sentAt.slice(1)) };
}

/** Returns a job's signals behind the messages that came before the job. */
export function withEarly({ early }: SavedRun, signals: readonly Signal[]): readonly Signal[] {
  return early?.length ? [...early, ...signals] : signals;
}

/** Returns the messages that the run has not received, oldest first and without repeats. */
export function unreadIn({ received }: Journal, signals: readonly Signal[]): Signal[] {
  const ids = new Set<string>();
  return signals.filter(
    (one) => isMessage(one) && !received.has(one[0]) && !ids.has(one[0]) && ids.add(one[0]),
  );
}

export function lengthOf(signals: readonly Signal[]): number {
  return signals.reduce((sum, [name, value]) => sum + name.length + value.length, 0);
}
