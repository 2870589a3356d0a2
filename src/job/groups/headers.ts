/**
 * Reads and writes the headers that tie jobs to groups.
 *
 * @module
 */

import {
  AFTER_HEADER,
  GROUP_COUNTS,
  type GroupCounts,
  type GroupRef,
  MEMBER_HEADER,
  type Membership,
  PARENT_HEADER,
} from "../../broker.ts";
import { withoutMark } from "../../define/checked.ts";
import { shownGroupId } from "./ids.ts";

type Headers = Readonly<Record<string, string>>;

export const NO_MEMBERS: GroupCounts = { size: 0, done: 0, dead: 0, cancelled: 0, expired: 0 };

export function writeMembership({ queue, id, generation, target }: Membership): string {
  return `${queue}|${id}|${generation}|${target}`;
}

export function readMembership(header: string): Membership {
  const [queue = "", id = "", generation, target = ""] = header.split("|");
  return { queue, id, generation: Number(generation), target };
}

export function writeCounts(counts: GroupCounts): string {
  return GROUP_COUNTS.map((name) => counts[name]).join();
}

export function readCounts(text: string): GroupCounts {
  const [size = 0, done = 0, dead = 0, cancelled = 0, expired = 0] = text.split(",").map(Number);
  return { size, done, dead, cancelled, expired };
}

/** How a job is tied to groups. */
export interface GroupTies {
  /** The group that the job is a member of. */
  readonly memberOf?: GroupRef;
  /** The group that this `whenDone` job still waits for. */
  readonly waitsFor?: GroupRef;
  /** The final counts of the group that this `whenDone` job follows. */
  readonly group?: GroupCounts;
}

export function tiesOf({ [MEMBER_HEADER]: member, [AFTER_HEADER]: after }: Headers): GroupTies {
  const ties = member === undefined ? {} : { memberOf: shownGroupRef(readMembership(member)) };
  if (after === undefined) return ties;
  const [counts, queue = "", id = ""] = after.split("|");
  return counts
    ? { ...ties, group: readCounts(counts) }
    : { ...ties, waitsFor: shownGroupRef({ queue, id }) };
}

export function shownGroupRef({ queue, id }: GroupRef): GroupRef {
  return { queue, id: shownGroupId(id) };
}

/** Returns the headers as they were enqueued, so that a handler can pass them on. */
export function shownHeaders(headers: Headers): Headers {
  return withoutMark(withoutTies(headers));
}

export function withoutTies(headers: Headers): Headers {
  if (!(MEMBER_HEADER in headers || AFTER_HEADER in headers || PARENT_HEADER in headers)) return headers;
  const { [MEMBER_HEADER]: _member, [AFTER_HEADER]: _after, [PARENT_HEADER]: _parent, ...own } = headers;
  return own;
}

export function withHeader<Job extends { readonly headers: Headers }>(
  job: Job,
  name: string,
  value: string,
): Job {
  return { ...job, headers: { ...job.headers, [name]: value } };
}
