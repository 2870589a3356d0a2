/**
 * The rules of groups (`src/port/groups.ts`), for brokers that run JavaScript.
 *
 * Each change is a message to a queue. Queues may be in different databases, as in Durable Objects. The
 * pending job's queue then has a copy of the group, which alone decides whether the job is added or dropped.
 *
 * @module
 */
import {
  AFTER_HEADER,
  type FollowUp,
  GROUP_COUNTS,
  type GroupChange,
  type GroupCounts,
  MEMBER_HEADER,
  type MemberEvent,
  type NewJob,
  type PeekedJob,
  type StoredGroup,
} from "../../src/broker.ts";
import { fromSavedFollowUp, NO_MEMBERS, readMembership, withHeader, writeCounts } from "./core.ts";

export interface GroupRecord extends StoredGroup {
  /** The queue that stores this record. */
  readonly queue: string;
  /** True if the pending job's queue has a copy. */
  readonly hasCopy?: boolean;
  /** In a copy: the queue of the group itself. */
  readonly home?: string;
  /** See {@linkcode generationsAfter}. */
  readonly generations?: Readonly<Record<number, number>>;
}

interface Count {
  readonly kind: "count";
  readonly generation: number;
  readonly event: MemberEvent;
}

export type GroupMessage = { readonly queue: string; readonly id: string } & (
  | GroupChange
  | Count
  | { readonly kind: "copy"; readonly group: GroupRecord }
  /** Completes the group now. A copy gets the counts. */
  | { readonly kind: "complete"; readonly counts?: GroupCounts }
);

export interface GroupStorage {
  get(queue: string, id: string): GroupRecord | undefined;
  set(group: GroupRecord): void;
  delete(group: GroupRecord): void;
  /** Adds a job. The broker also applies {@linkcode messagesOfNew}, as for any other job. */
  add(followUp: FollowUp): void;
  /** Forgets the job that is done and has this id, unless it has another key. A newer one was cancelled. */
  forgetDone(queue: string, id: string, key: string | undefined): void;
  /**
   * Returns false for a message to the queue at hand. Delivers any other later, once and in order. Left out
   * if all queues are in one database.
   */
  readonly forward?: ((message: GroupMessage) => boolean) | undefined;
}

const NONE: readonly GroupMessage[] = [];

/** Returns the message about a job's event, or none if it has no membership. */
export function messagesOf(membership: string | undefined, event: MemberEvent): readonly GroupMessage[] {
  if (membership === undefined) return NONE;
  const { queue, id, generation } = readMembership(membership);
  return [{ kind: "count", queue, id, generation, event }];
}

/** Returns the messages about a job that was added to a queue, or was a duplicate there. */
export function messagesOfNew({ opens, headers }: NewJob, isAdded: boolean): readonly GroupMessage[] {
  if (opens === undefined) return isAdded ? NONE : messagesOf(headers[MEMBER_HEADER], "done");
  const { queue } = readMembership(headers[MEMBER_HEADER] ?? "");
  return [{ kind: "open", queue, id: opens.id, group: opens }];
}

/** Returns the message that cancels a pending job or runs it now. */
export function messageForPending({ queue, home, id }: GroupRecord, verb: "cancel" | "runNow"): GroupMessage {
  return verb === "cancel" ? { kind: "cancel", queue, id } : { kind: "complete", queue: home ?? queue, id };
}

/** Returns a pending job as `find` shows it. */
export function shownPending({ whenDone, createdAt }: StoredGroup): PeekedJob {
  const { id, priority, key, headers, body } = fromSavedFollowUp(whenDone).job;
  const job = { id, priority, headers, body, ...(key !== undefined && { key }) };
  return { ...job, state: "delayed", attempts: 0, enqueuedAt: createdAt };
}

/** Returns a group as `groups` shows it. */
export function storedGroupOf(record: GroupRecord): StoredGroup {
  const { queue: _queue, hasCopy: _hasCopy, generations: _generations, ...group } = record;
  return group;
}

/** Applies messages, and those that follow from them. Empties the list. */
export function applyMessages(storage: GroupStorage, messages: GroupMessage[], now: number): void {
  for (const message of messages) {
    if (!storage.forward?.(message)) messages.push(...apply(storage, message, now));
  }
  messages.length = 0;
}

function apply(storage: GroupStorage, message: GroupMessage, now: number): readonly GroupMessage[] {
  const { queue, id } = message;
  const group = storage.get(queue, id);
  if (group === undefined) {
    if (message.kind === "copy") storage.set(message.group);
    return message.kind === "open" ? open(storage, { ...message.group, queue, createdAt: now }) : NONE;
  }
  switch (message.kind) {
    case "count":
      return count(storage, group, message);
    case "cancel":
      return cancel(storage, group);
    case "complete":
      // A copy stays marked as moving. It gets this message only after the group itself has arrived.
      if (group.moving !== undefined && group.home === undefined) return NONE;
      return complete(storage, group, message.counts ?? group.counts);
    case "arrive":
      if (group.moving !== "in") return NONE;
      return update(storage, { ...group, moving: undefined, counts: sum(group.counts, message.counts) });
    case "leave":
      return update(storage, { ...group, moving: "out" });
    case "forget":
      storage.delete(group);
      return group.hasCopy ? [{ kind: "forget", queue: group.whenDone.queue, id }] : NONE;
    default:
      return NONE;
  }
}

function open(storage: GroupStorage, group: GroupRecord): readonly GroupMessage[] {
  const { queue } = group.whenDone;
  const hasCopy = storage.forward !== undefined && queue !== group.queue;
  storage.set({ ...group, hasCopy });
  return hasCopy
    ? [{ kind: "copy", queue, id: group.id, group: { ...group, queue, home: group.queue } }]
    : NONE;
}

function count(
  storage: GroupStorage,
  group: GroupRecord,
  { event, generation }: Count,
): readonly GroupMessage[] {
  const change = sum(NO_MEMBERS, changeFor(event, group));
  if (
    (change.dead > 0 && group.onDead === "cancel") ||
    (change.cancelled > 0 && group.onCancelled === "cancel")
  )
    return cancel(storage, group);
  return update(storage, {
    ...group,
    counts: sum(group.counts, change),
    ...(storage.forward !== undefined && { generations: generationsAfter(group, generation, change) }),
  });
}

function changeFor(event: MemberEvent, { onDead }: GroupRecord): Partial<GroupCounts> {
  if (typeof event === "number") return { size: event - 1 };
  if (event === "revived") return { dead: -1 };
  if (event === "discarded") return onDead === "continue" ? {} : { dead: -1, cancelled: 1 };
  return { [event]: 1 };
}

/**
 * Returns how many members of each generation above 0 have not ended, without zeros.
 *
 * Messages from different queues overtake each other. A job's end may arrive before the message that it is a
 * member, so the counts can add up too early. Its generation is then negative, which keeps the group open.
 */
function generationsAfter(
  group: GroupRecord,
  generation: number,
  change: GroupCounts,
): Record<number, number> {
  const generations = { ...group.generations };
  const add = (to: number, members: number) => {
    generations[to] = (generations[to] ?? 0) + members;
    if (to === 0 || generations[to] === 0) delete generations[to];
  };
  add(generation, change.size > 0 ? -1 : -ended(group, change));
  if (change.size > 0) add(generation + 1, change.size + 1);
  return generations;
}

/** Stores a group, or completes it. */
function update(storage: GroupStorage, group: GroupRecord): readonly GroupMessage[] {
  const { counts, moving, generations = {} } = group;
  if (ended(group, counts) >= counts.size && moving === undefined && Object.keys(generations).length === 0)
    return complete(storage, group, counts);
  storage.set(group);
  return NONE;
}

function complete(storage: GroupStorage, group: GroupRecord, counts: GroupCounts): readonly GroupMessage[] {
  storage.delete(group);
  const { job, queue, dedupeWindowMs } = fromSavedFollowUp(group.whenDone);
  if (group.hasCopy) return [{ kind: "complete", queue, id: group.id, counts }];
  const after = writeCounts(counts) + job.headers[AFTER_HEADER];
  storage.add({ queue, job: withHeader(job, AFTER_HEADER, after), dedupeWindowMs });
  return job.unique === undefined ? NONE : messagesOf(group.outer, "done");
}

function cancel(storage: GroupStorage, group: GroupRecord): readonly GroupMessage[] {
  storage.delete(group);
  const { id, home } = group;
  if (group.hasCopy) return [{ kind: "cancel", queue: group.whenDone.queue, id }];
  const { queue, job } = group.whenDone;
  if (job.dedupe) storage.forgetDone(queue, job.id, job.key);
  const toOuter = messagesOf(group.outer, "cancelled");
  return home === undefined ? toOuter : [...toOuter, { kind: "forget", queue: home, id }];
}

function ended({ onDead }: GroupRecord, { done, dead, cancelled, expired }: GroupCounts): number {
  return done + cancelled + expired + (onDead === "continue" ? dead : 0);
}

function sum(counts: GroupCounts, more: Partial<GroupCounts>): GroupCounts {
  const total = { ...counts };
  for (const name of GROUP_COUNTS) total[name] += more[name] ?? 0;
  return total;
}
