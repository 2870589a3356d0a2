/**
 * Stores the paused keys and the holds of a queue in one record. While there are any, the version of the main
 * record ends with a mark that names this record's version. Claims report the mark, so workers know when to
 * read again.
 *
 * @module
 */
import {
  type Delivery,
  type FullQueue,
  MAIN_RECORD,
  type QueueRecord,
  type RecordWrite,
} from "../../broker.ts";
import type { Platform } from "../../platform.ts";
import type { Send } from "../../util/async.ts";
import { hashOf } from "../../util/hash.ts";

/** The name of the record. It also begins the name of each record that reports a new blocker. */
export const PAUSES = "paused-keys:";

/** The end of a pause that lasts until a resume: the year 2100, in Unix milliseconds. */
export const ENDLESS = 4_102_444_800_000;

/** A job that is delayed until the end of a pause. It keeps its key's turn, so the others stay in line. */
export interface Blocker {
  readonly id: string;
  readonly key: string;
  readonly until: number;
  /** See `stampOf`. */
  readonly stamp: string;
  /** It cannot be found before this time, because another delayed job has its id. */
  hiddenUntil?: number | undefined;
}

/** Keeps the jobs of a key, a tag or a parent from starting. See `holds.ts`. */
export interface Hold {
  /** The hold of an erase keeps no job from starting, and only stores its progress. */
  readonly of: `${"key" | "tag" | "parent" | "erase"} ${string}`;
  readonly until: number;
  /** Names the caller that will release it. */
  readonly by?: string | undefined;
  /** How far the cancel with this hash of its filter and queues has come. */
  readonly progress?: { readonly query: string; readonly cursor: string };
}

/** Keys and ids are in their stored form. Times are Unix milliseconds. */
export interface Pauses {
  /** The end of each key's pause. */
  readonly ends: Map<string, number>;
  blockers: Blocker[];
  /** In the order in which they were added. */
  holds: readonly Hold[];
}

export interface PauseStore {
  readonly queue: FullQueue;
  readonly platform: Pick<Platform, "wallNow" | "randomId">;
  readonly send: Send;
}

interface StoredPauses extends Pauses {
  readonly main: QueueRecord | undefined;
  readonly version: string | undefined;
}

/** Returns the mark in a version of the main record, or "" if nothing is paused or held. */
export function markOf(version: string = ""): string {
  return /@.*/.exec(version)?.[0] ?? "";
}

/** True unless the main record is absent, or exists only for its mark. */
export function isManifest(main: QueueRecord | undefined): main is QueueRecord {
  return main !== undefined && main.version !== markOf(main.version);
}

/** Returns a text that changes when a job is replaced, uses an attempt or saves something. */
export function stampOf(
  { enqueuedAt, saved = "" }: Pick<Delivery, "enqueuedAt" | "saved">,
  attempts: number,
): string {
  return hashOf(`${enqueuedAt} ${attempts} ${saved}`);
}

/** Returns when to wake a blocker: never, unless its pause was cut short. */
export function wakeAt({ ends, holds }: Pauses, { key, until, hiddenUntil = 0 }: Blocker): number {
  return Math.max(ends.get(key) ?? 0, endOfHolds(holds, [`key ${key}`])) < until ? hiddenUntil : Infinity;
}

/** Returns when the last hold with one of these names ends, or 0. */
export function endOfHolds(holds: readonly Hold[], names: readonly string[]): number {
  return holds.reduce((end, { of, until }) => (names.includes(of) ? Math.max(end, until) : end), 0);
}

/** Returns the pauses that have not ended. */
export async function readPauses({ queue, platform, send }: PauseStore): Promise<StoredPauses> {
  const query = { kind: "named", names: [MAIN_RECORD, PAUSES] } as const;
  const { records } = await send("readRecords", () => queue.readRecords(query));
  const [main, own] = query.names.map((name) => records.find((record) => record.name === name));
  const [ends, blockers, holds = []]: [[string, number][], Blocker[], Hold[]?] = JSON.parse(
    own?.value ?? "[[],[]]",
  );
  const now = platform.wallNow();
  return { main, version: own?.version, blockers, holds, ends: new Map(ends.filter(([, end]) => end > now)) };
}

/**
 * Stores changed pauses. Returns their mark, or undefined if someone else has written since they were read.
 * The record is due when a blocker has to be woken, so a resume is this one write.
 */
export async function writePauses(
  { queue, platform, send }: PauseStore,
  pauses: StoredPauses,
  others: readonly RecordWrite[] = [],
): Promise<string | undefined> {
  const { main, ends } = pauses;
  const now = platform.wallNow();
  const blockers = pauses.blockers.filter(({ until }) => until > now);
  const holds = pauses.holds.filter(({ until }) => until > now);
  const allEnds = [...ends.values(), ...holds.map(({ until }) => until)];
  // After the last timed pause, the record is due to be tidied up.
  const lastEnd = Math.max(0, ...allEnds.filter((end) => end < ENDLESS)) || Infinity;
  const dueAt = blockers.reduce((at, blocker) => Math.min(at, wakeAt(pauses, blocker)), lastEnd);
  const version = platform.randomId();
  const value =
    allEnds.length + blockers.length > 0 ? JSON.stringify([[...ends], blockers, holds]) : undefined;
  const dueInMs = dueAt < Infinity ? Math.max(0, Math.ceil(dueAt - now)) : undefined;
  const mark = allEnds.length > 0 ? `@${version}` : "";
  const marked = (main?.version.replace(markOf(main.version), "") ?? "") + mark;
  const writes: RecordWrite[] = [
    ...others,
    { name: PAUSES, ifVersion: pauses.version, version, value, dueInMs },
    {
      name: MAIN_RECORD,
      ifVersion: main?.version,
      version: marked || version,
      value: marked ? (main?.value ?? '{"history":[]}') : undefined,
    },
  ];
  const isWritten = await send("writeRecords", () => queue.writeRecords(writes, []));
  return isWritten ? mark : undefined;
}
