/**
 * Keeps the messages for a run that does not exist yet, in one record per id. The run takes them with its
 * first `receive`. The record comes due when its last message expires.
 *
 * @module
 */

import type { Delivery, FullQueue, QueueRecord, RecordPage, RecordQuery, Signal } from "../../broker.ts";
import { visibleTo } from "../../job/customers.ts";
import type { Write } from "../../job/pages.ts";
import { hashOf } from "../../util/hash.ts";

export const KEPT_PREFIX = "inbox:";
/** The range of the records' names. A semicolon sorts right after a colon. */
export const KEPT_MESSAGES = { after: KEPT_PREFIX, before: "inbox;" } as const;

export interface KeptMessage {
  readonly signal: Signal;
  /** The customer who has sent it. A run of another customer leaves it here. */
  readonly customer?: string | undefined;
  /** When it expires, in Unix milliseconds. */
  readonly until: number;
}

interface KeptMessages {
  /** The stored id of the run. */
  readonly id: string;
  readonly messages: readonly KeptMessage[];
}

export function keptIn({ value }: QueueRecord): KeptMessages {
  return JSON.parse(value);
}

async function readKept(
  read: (query: RecordQuery) => Promise<RecordPage>,
  id: string,
  now: number,
): Promise<{
  readonly name: string;
  readonly version?: string | undefined;
  readonly messages: KeptMessage[];
}> {
  // A record's name may have only 200 characters.
  const name = `${KEPT_PREFIX}${id.slice(0, 180)}:${hashOf(id)}`;
  const [record] = (await read({ kind: "named", names: [name] })).records;
  const messages = record ? keptIn(record).messages.filter(({ until }) => until > now) : [];
  return { name, version: record?.version, messages };
}

/** Returns the messages that had not expired at the run's enqueue, and a write that removes them. */
export async function takeKept(
  read: (query: RecordQuery) => Promise<RecordPage>,
  run: Pick<Delivery, "id" | "enqueuedAt" | "headers">,
): Promise<{ readonly signals: Signal[]; readonly write?: Write }> {
  const { id, enqueuedAt } = run;
  const { name, version, messages } = await readKept(read, id, enqueuedAt);
  const isForRun = ({ customer }: KeptMessage): boolean => visibleTo(customer)(run);
  const signals = messages.filter(isForRun).map(({ signal }) => signal);
  const left = messages.filter((message) => !isForRun(message));
  const value = JSON.stringify({ id, messages: left } satisfies KeptMessages);
  return version === undefined
    ? { signals }
    : { signals, write: { name, version: "taken", value, dueInMs: timeLeftMs(left, enqueuedAt) } };
}

function timeLeftMs(messages: readonly KeptMessage[], now: number): number {
  return Math.ceil(Math.max(now, ...messages.map(({ until }) => until)) - now);
}

interface KeptWrite {
  /** Unix milliseconds. */
  readonly now: number;
  /** The record's next version. */
  readonly version: string;
}

/** Replaces a run's messages by those that `change` returns. Returns false if another writer came first. */
export async function changeKept(
  queue: FullQueue,
  id: string,
  write: KeptWrite,
  change: (messages: readonly KeptMessage[]) => readonly KeptMessage[],
): Promise<boolean> {
  const old = await readKept((query) => queue.readRecords(query), id, write.now);
  const messages = change(old.messages);
  return messages.length === old.messages.length || writeKept(queue, old, { id, messages }, write);
}

/** Replaces a record that was read. Returns false if another writer came first. */
export function writeKept(
  queue: FullQueue,
  { name, version: ifVersion }: { readonly name: string; readonly version?: string | undefined },
  kept: KeptMessages,
  { now, version }: KeptWrite,
): Promise<boolean> {
  const dueInMs = timeLeftMs(kept.messages, now);
  return queue.writeRecords([{ name, ifVersion, version, value: JSON.stringify(kept), dueInMs }], []);
}
