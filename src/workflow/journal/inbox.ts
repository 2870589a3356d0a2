/**
 * The messages of a run. Each is a signal of its job, named after the message's id. The journal knows which
 * of them the run has received. Pure.
 *
 * @module
 */
import type { Signal } from "../../broker.ts";
import type { EnqueueOptions } from "../../define/enqueue_options.ts";
import type { Inheritance, SavedRun } from "../../job/saved_run.ts";
import { storedId } from "../../names.ts";
import { hashOf } from "../../util/hash.ts";
import type { Journal } from "./journal.ts";

/** Begins the value of a message's signal. */
const MESSAGE = ">";
/** A run's unread messages may have this many characters. The rest of its signals' room is for other uses. */
export const MAX_INBOX_LENGTH = 200_000;
/** `run.continue` keeps the ids of this many received messages. */
const MAX_REMEMBERED = 10_000;
const MAX_REMEMBERED_BY_NEXT = 1_000;

interface Message {
  /** The name as brokers store it. */
  readonly name: string;
  readonly json: string;
  /** Unix milliseconds. */
  readonly sentAt: number;
  /** The JSON of a {@linkcode NextRun}, if the message was sent with `again`. */
  readonly next?: string | undefined;
}

export interface NextRun extends Pick<EnqueueOptions, "key" | "tags" | "headers"> {
  readonly body: string;
}

export function messageSignal(id: string, name: string, json: string, sentAt: number, next?: string): Signal {
  // JSON can do without the spaces that separate the fields.
  const head = next === undefined ? sentAt : `${sentAt},${next.replaceAll(" ", "\\u0020")}`;
  return [`~${hashOf(JSON.stringify([name, id]))}`, `${MESSAGE}${head} ${storedId(name)} ${json}`];
}

export function isMessage([, text]: Signal): boolean {
  return text[0] === MESSAGE;
}

export function readMessage([, text]: Signal): Message {
  const [head = "", name = ""] = text.split(" ", 2);
  const [sentAt, next] = head.slice(1).split(/,(.*)/s);
  return { name, json: text.slice(head.length + name.length + 2), sentAt: Number(sentAt), next };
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

/** Returns the unread message that begins the next run. After runs that read nothing, each does that once. */
export function starterIn(journal: Journal, unread: readonly Signal[]): Signal | undefined {
  const spent = journal.calls.some(({ outcome }) => outcome?.message) ? [] : journal.starters;
  return unread.find((one) => !spent.includes(one[0]) && readMessage(one).next !== undefined);
}

/**
 * Returns what the next journal under this id takes over. With `starter`, that is the journal of a next run.
 */
export function inheritanceOf(journal: Journal, unread: readonly Signal[], starter?: Signal): Inheritance {
  const some = <T>(items: T[]): T[] | undefined => (items.length > 0 ? items : undefined);
  const starters = new Set([...journal.starters, starter?.[0]]);
  const notUndone = journal.notUndone();
  return {
    received: some([...journal.received].slice(starter ? -MAX_REMEMBERED_BY_NEXT : -MAX_REMEMBERED)),
    starters: some(unread.flatMap(([name]) => (starters.has(name) ? name : []))),
    notUndone: some(starter ? notUndone.map((one) => ({ ...one, isEarlier: true })) : notUndone),
    lastOutcomeAt: journal.script.reduce(
      (latest, { type, call }) => Math.max(latest, (type === "end" && call.outcome?.at) || 0),
      journal.beganAt,
    ),
  };
}
