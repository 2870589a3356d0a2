/**
 * Applies the rules of groups to the database. Call these functions within a transaction.
 *
 * @module
 */

import type { GroupChange, GroupQuery, StoredGroup } from "../../../src/broker.ts";
import { UNFINISHED } from "../../kit/core.ts";
import { applyMessages, type GroupRecord, type GroupStorage, storedGroupOf } from "../../kit/groups.ts";
import { findJob } from "../admin/find.ts";
import type { SqlSource } from "../connection/driver.ts";
import { addFollowUp, queueNumber } from "../enqueue/enqueue.ts";
import { hasOtherKey } from "../enqueue/ids.ts";
import { forgetDone } from "../tables/done.ts";
import { type Statements, Tables } from "../tables/statements.ts";

/** Applies the messages that work on the queue `here` has noted. Returns the queues that got jobs. */
export function updateGroups(
  sql: Statements,
  here: string,
  forward: SqlSource["forwardToGroup"],
  now: number,
): number[] {
  const { groups } = sql;
  const news: number[] = [];
  if (groups.messages.length === 0) return news;
  const storage: GroupStorage = {
    get: (queue, id) => groups.get(queue, id),
    set: (group) => {
      // Only a queue that exists can be asked for its pending jobs.
      if (!group.hasCopy && group.createdAt === now) queueNumber(sql, group.whenDone.queue);
      groups.set(group);
    },
    delete: (group) => groups.delete(group),
    add: (followUp) => {
      const added = addFollowUp(sql, followUp, now);
      if (typeof added === "number") news.push(added);
    },
    forgetDone: (queue, id, key) => {
      const tables = new Tables(sql, queueNumber(sql, queue));
      if (!hasOtherKey(sql.doneJob.all(tables.queue, id, now), key)) forgetDone(tables, id);
    },
    forward:
      forward &&
      ((message) => {
        if (message.queue !== here) forward(here, message, now);
        return message.queue !== here;
      }),
  };
  applyMessages(storage, groups.messages, now);
  return news;
}

export function listGroups({ groups }: Statements, queue: string, query: GroupQuery): StoredGroup[] {
  if (!("id" in query)) return groups.list(queue, query.after, query.limit).map(storedGroupOf);
  const group = groups.get(queue, query.id);
  return group === undefined || group.home !== undefined ? [] : [storedGroupOf(group)];
}

export function changeGroup(sql: Statements, queue: string, change: GroupChange): boolean {
  const exists = listGroups(sql, queue, { id: change.id }).length > 0;
  if (exists || change.kind === "open") sql.groups.messages.push({ ...change, queue });
  return exists;
}

/** Returns the group whose pending job has this id, unless an unfinished job has it too. */
export function groupHolding(
  tables: Tables,
  queue: string,
  jobId: string,
  now: number,
): GroupRecord | undefined {
  const group = tables.sql.groups.holding(queue, jobId);
  return group && !findJob(tables, jobId, UNFINISHED, now) ? group : undefined;
}
