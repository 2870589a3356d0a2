/**
 * The records that index the runs of a queue. Pure.
 *
 * - A run's place is its sort key, made from its time and id. The newest run sorts first.
 * - Its entry, `list:all:PLACE`, holds the fields that the list shows.
 * - A facet is one value to filter by: a state, key or tag, or work that was not undone. The run has an
 *   empty record for each of its facets, `list:FACET:PLACE`. These records are its pointers.
 * - The pointers in `RUN_ENDS_PREFIX` list the runs that are done or cancelled, oldest first.
 *
 * A reader scans a range of pointers, and then reads their entries. It ignores pointers that do not match.
 *
 * @module
 */
import { type Delivery, type NewJob, PARENT_HEADER, type QueueRecord } from "../../broker.ts";
import { LISTED_HEADER, TAGS_HEADER } from "../../define/checked.ts";
import { shownId, storedId } from "../../names.ts";
import { hashOf } from "../../util/hash.ts";
import { marksIn } from "../key_marks.ts";
import type { Listing } from "../saved_run.ts";
import type { Status } from "../status.ts";
import { isWaiting, type RunFilter } from "./types.ts";

/** Ids, keys and tags are as users gave them. */
export interface RunEntry extends Listing {
  readonly id: string;
  readonly key?: string | undefined;
  readonly tags: readonly string[];
  readonly isChild?: true | undefined;
}

export type IndexedJob = Pick<Delivery, "id" | "key" | "headers">;

type Facets = Pick<RunFilter, "state" | "tag" | "key"> & { readonly notUndone?: unknown };

export const ALL_RUNS_PREFIX = "list:all:";
export const RUN_ENDS_PREFIX = "list:ends:";
/** Sorts after every place. */
export const AFTER_ALL_PLACES = "~";
const TIME_DIGITS = 9;
const LATEST = 36 ** TIME_DIGITS - 1;
const MAX_AT_ONCE = 36 ** 3 - 1;

function digits(number: number, length: number): string {
  return Math.max(0, Math.floor(number)).toString(36).padStart(length, "0");
}

/** Returns a text that sorts behind the places of later times, and before all others. */
export function placesFrom(at: number): string {
  return digits(LATEST - Math.max(0, at), TIME_DIGITS);
}

export function timeOf(place: string): number {
  return LATEST - Number.parseInt(place.slice(0, TIME_DIGITS), 36);
}

/** @param count orders the runs of one millisecond. */
export function placeAt(queue: string, id: string, at: number, count = 0): string {
  return placesFrom(at) + digits(MAX_AT_ONCE - count, 3) + hashOf(`${queue}|${id}`);
}

/** Returns the place that a job got at its enqueue. If it got none, the broker's time counts. */
export function firstPlace(queue: string, job: IndexedJob, enqueuedAt: number): string {
  const [, at = enqueuedAt, count = 0] = /^(\d{1,14}) (\d+)$/.exec(job.headers[LISTED_HEADER] ?? "") ?? [];
  return placeAt(queue, job.id, Number(at), Number(count));
}

export function tagsOf({ headers }: Pick<Delivery, "headers">): string[] {
  return headers[TAGS_HEADER]?.split(" ").map(shownId) ?? [];
}

export function entryOf(job: IndexedJob, listing: Listing): RunEntry {
  const isChild = PARENT_HEADER in job.headers || undefined;
  return { ...listing, id: shownId(job.id), key: job.key && shownId(job.key), tags: tagsOf(job), isChild };
}

export function readRunEntry({ value }: QueueRecord): RunEntry {
  return JSON.parse(value);
}

/** Returns the name prefix of each facet among these fields. */
export function facetsOf({ state, tag, key, notUndone }: Facets): string[] {
  const hashed = Object.entries({ tag, key }).flatMap(([name, text]) =>
    text === undefined ? [] : `${name}-${hashOf(text)}`,
  );
  return [...hashed, ...(state ? [state] : []), ...(notUndone ? ["not-undone"] : [])].map(
    (facet) => `list:${facet}:`,
  );
}

/** Returns the name prefix for the children that have this mark of a key above them. */
export function facetOfMark(mark: string): string {
  return `list:below-${mark.slice(1)}:`;
}

/** Returns the entry's record, and then its pointers. */
export function recordsOf(entry: RunEntry): QueueRecord[] {
  const { place, version, tags, changedAt, expiresAt } = entry;
  const facets = new Set([
    ...facetsOf(entry),
    ...tags.flatMap((tag) => facetsOf({ tag })),
    ...marksIn(entry.id).map(facetOfMark),
  ]);
  const pointers = [...facets].map((facet) => facet + place);
  if (expiresAt !== undefined)
    pointers.push(RUN_ENDS_PREFIX + digits(changedAt, TIME_DIGITS) + reversed(place));
  return [
    { name: ALL_RUNS_PREFIX + place, version: String(version), value: JSON.stringify(entry) },
    ...pointers.map((name) => ({ name, version: "1", value: "" })),
  ];
}

/** Turns a place into a text that sorts the other way round, and back. */
function reversed(place: string): string {
  return place.replace(/./g, (digit) => digits(35 - Number.parseInt(digit, 36), 1));
}

/** Returns the names of an entry's records, and of the pointers that it would have in these states. */
export function recordNamesOf(entry: RunEntry, states: readonly Status[] = []): string[] {
  const others = states.map((state) => facetsOf({ state }) + entry.place);
  // A stored entry may have a pointer in a facet for its failing step.
  if (entry.step !== undefined && !isWaiting(entry.state))
    others.push(`list:step-${hashOf(entry.step)}:${entry.place}`);
  return [...new Set([...recordsOf(entry).map(({ name }) => name), ...others])];
}

export function placeOfEnd(name: string): string {
  return reversed(name.slice(RUN_ENDS_PREFIX.length + TIME_DIGITS));
}

let last = { at: 0, count: 0 };

/** Returns a job that enters the list with its enqueue. */
export function listedJob(queue: string, job: NewJob, tags: readonly string[], now: number): NewJob {
  const at = Math.floor(now);
  last = { at, count: at === last.at ? last.count + 1 : 0 };
  const headers = {
    ...job.headers,
    [LISTED_HEADER]: `${at} ${last.count}`,
    ...(tags.length > 0 && { [TAGS_HEADER]: [...new Set(tags)].map(storedId).join(" ") }),
  };
  return withEntry(queue, { ...job, headers });
}

/** Returns a listed job with its entry and pointers as `records`. Other jobs stay as they are. */
export function withEntry(queue: string, job: NewJob): NewJob {
  if (!(LISTED_HEADER in job.headers)) return job;
  const place = firstPlace(queue, job, 0);
  const state = job.delayMs > 0 ? "delayed" : "ready";
  return { ...job, records: recordsOf(entryOf(job, { place, version: 0, state, changedAt: timeOf(place) })) };
}
