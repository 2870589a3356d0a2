/**
 * Looks up groups and cancels them, for the producer, the HTTP API and the command line.
 *
 * @module
 */

import * as v from "valibot";
import {
  type BrokerQueue,
  type FullQueue,
  type GroupCounts,
  type GroupPolicy,
  type GroupRef,
  isFullQueue,
  isJobId,
  type StoredGroup,
} from "../../broker.ts";
import { NotSupportedError } from "../../errors.ts";
import { shownId, storedId } from "../../names.ts";
import { options, validate, whole } from "../../util/validate.ts";
import { readMembership, shownGroupRef } from "./headers.ts";
import { groupIdRecordName, readGroupId, storedGroupIdOf } from "./id_records.ts";
import { beforeSeed, MAX_GROUP_ID_LENGTH, shownGroupId } from "./ids.ts";

/** A group whose `whenDone` job is pending. */
export interface GroupDetails extends GroupRef, GroupCounts, GroupPolicy {
  /** Unix milliseconds. */
  readonly createdAt: number;
  /** The number of members that wait or run. */
  readonly unfinished: number;
  /** How many of those are not enqueued yet. Set only for a group with an `id` that lacks members. */
  readonly missing?: number;
  /** The pending job. */
  readonly whenDone: { readonly queue: string; readonly id: string };
  /** The group that waits for this one. */
  readonly outer?: GroupRef;
  /** Set during a move to another broker. Each broker has only a part of the counts then. */
  readonly moving?: "out" | "in";
}

export interface ListGroupsOptions {
  /** The last id of the page before. */
  readonly after?: string | undefined;
  /** From 1 to 100. Default 20. */
  readonly limit?: number | undefined;
}

export const GROUPS_PER_PAGE = { usual: 20, most: 100 } as const;

const ID_HELP = "the id of a group, without control characters";
export const GROUP_ID = v.pipe(
  v.string(ID_HELP),
  v.minLength(1, ID_HELP),
  v.maxLength(200, ID_HELP),
  v.check((id) => isJobId(storedId(id)), ID_HELP),
);
const PAGE = options({
  after: v.optional(GROUP_ID),
  limit: v.optional(whole(1, GROUPS_PER_PAGE.most), GROUPS_PER_PAGE.usual),
});

export async function listGroups(queue: BrokerQueue, page: ListGroupsOptions): Promise<GroupDetails[]> {
  const { after: last, limit } = validate(PAGE, page, `for the groups of queue ${queue.name}`);
  assertStoresGroups(queue);
  // The tilde sorts after every seed.
  const after = last === undefined ? "" : `${beforeSeed(last)}~`.slice(0, 200);
  return await withMissing(queue, await queue.groups({ after, limit }));
}

/** Reads all pages. */
export async function allGroups(queue: BrokerQueue): Promise<StoredGroup[]> {
  assertStoresGroups(queue);
  const all: StoredGroup[] = [];
  for (;;) {
    const page = await queue.groups({ after: all.at(-1)?.id ?? "", limit: GROUPS_PER_PAGE.most });
    all.push(...page);
    if (page.length < GROUPS_PER_PAGE.most) return all;
  }
}

export async function findGroup(queue: BrokerQueue, id: string): Promise<GroupDetails | undefined> {
  assertStoresGroups(queue);
  const group = await withStoredId(queue, id, async (id) => (await queue.groups({ id }))[0]);
  return group && (await withMissing(queue, [group]))[0];
}

/** Takes a request only if a group has an id. Its record shows how far its enqueue has come. */
async function withMissing(queue: FullQueue, groups: readonly StoredGroup[]): Promise<GroupDetails[]> {
  const names = groups.flatMap(({ id }) =>
    shownGroupId(id) === id ? [] : groupIdRecordName(shownGroupId(id)),
  );
  const records = names.length > 0 ? (await queue.readRecords({ kind: "named", names })).records : [];
  const lacking = new Map(
    records.map(readGroupId).map((one) => [storedGroupIdOf(one), one.size - one.stored]),
  );
  return groups.map((group) => {
    const missing = lacking.get(group.id) ?? 0;
    return { ...groupDetailsOf(queue.name, group), ...(missing > 0 && { missing }) };
  });
}

export async function cancelGroup(queue: BrokerQueue, id: string): Promise<boolean> {
  assertStoresGroups(queue);
  return (await withStoredId(queue, id, (id) => queue.changeGroup({ kind: "cancel", id }))) ?? false;
}

/** Calls `act` with the id as it is. If that finds no group, tries the group that a user has given this id. */
async function withStoredId<Result>(
  queue: FullQueue,
  id: string,
  act: (stored: string) => Promise<Result>,
): Promise<Result | undefined> {
  const stored = storedId(id);
  const result = await act(stored);
  if (result || stored.length > MAX_GROUP_ID_LENGTH) return result;
  const [next] = await queue.groups({ after: beforeSeed(id), limit: 1 });
  return next !== undefined && shownGroupId(next.id) === id ? act(next.id) : undefined;
}

/** @throws {NotSupportedError} if the broker is basic. */
function assertStoresGroups(queue: BrokerQueue): asserts queue is FullQueue {
  if (isFullQueue(queue)) return;
  throw new NotSupportedError(`The broker of queue ${queue.name} does not store groups. Use another broker`);
}

export function groupDetailsOf(queue: string, group: StoredGroup): GroupDetails {
  const { id, createdAt, counts, onDead, onCancelled, whenDone, moving } = group;
  const outer = group.outer === undefined ? undefined : readMembership(group.outer);
  return {
    ...shownGroupRef({ queue, id }),
    createdAt,
    ...counts,
    unfinished: Math.max(0, counts.size - counts.done - counts.dead - counts.cancelled - counts.expired),
    onDead,
    onCancelled,
    whenDone: { queue: whenDone.queue, id: shownId(whenDone.job.id) },
    ...(outer !== undefined && { outer: shownGroupRef(outer) }),
    ...(moving !== undefined && { moving }),
  };
}
