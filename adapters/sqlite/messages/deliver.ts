/**
 * Delivers the messages to jobs and groups that a transaction has noted. They may change any job, so they
 * come after the transaction's own work.
 *
 * @module
 */

import type { JobRef } from "../../../src/broker.ts";
import { NOT_DONE } from "../../kit/core.ts";
import { carryOutMessage, type MessageTarget } from "../../kit/messages.ts";
import { cancelJob } from "../admin/cancel.ts";
import { type FoundRow, jobsWithId } from "../admin/find.ts";
import { runJobNow } from "../admin/manage.ts";
import type { Forwarding } from "../connection/driver.ts";
import { type MessageNews, type Statements, Tables } from "../tables/statements.ts";
import { updateGroups } from "./groups.ts";
import type { MessageToJob } from "./mailbox_rows.ts";
import { addAnswer } from "./signals.ts";

const NO_JOB: MessageTarget = { stateOf: () => undefined, answer() {}, cancel() {}, runNow() {} };

/** Call at the start of a transaction. One that was rolled back may have left messages. */
export function dropMessages({ groups, mailboxes }: Statements): void {
  groups.messages.length = 0;
  mailboxes.messages.length = 0;
}

/** Delivers the messages of work on the queue `here`, and all that these cause. */
export function deliverMessages(
  sql: Statements,
  here: string,
  { forwardToJob, forwardToGroup }: Forwarding,
  now: number,
  news: MessageNews = { ready: [], held: new Set() },
): void {
  const { messages } = sql.mailboxes;
  while (messages.length + sql.groups.messages.length > 0) {
    for (const message of messages.splice(0)) {
      if (forwardToJob !== undefined && message.queue !== here) forwardToJob(here, message, now);
      else {
        const reply = carryOutMessage(targetOf(sql, message, now, news), message);
        if (reply !== undefined) messages.push(reply);
      }
    }
    news.ready.push(...updateGroups(sql, here, forwardToGroup, now));
  }
}

function targetOf(sql: Statements, message: MessageToJob, now: number, news: MessageNews): MessageTarget {
  const queue = sql.queueNumber.get(message.queue)?.n;
  if (typeof queue !== "number") return NO_JOB;
  const tables = new Tables(sql, queue);
  const found = recipientOf(tables, message, now);
  if (found === undefined) return NO_JOB;
  return {
    stateOf: () => found.state,
    answer(_job, signal) {
      addAnswer(tables, found, signal, now);
      if (found.state === "held") news.held.add(queue);
      if (tables.hasNews) news.ready.push(queue);
    },
    cancel() {
      const { messages } = sql.mailboxes;
      const before = messages.length;
      cancelJob(tables, found, now);
      if (message.isSenderDeleted)
        messages.push(...messages.splice(before).filter((to) => !isSame(to, message.sender)));
      if (found.state === "held") news.held.add(queue);
      if (tables.hasNews) news.ready.push(queue);
    },
    runNow() {
      if (runJobNow(tables, found, now)) news.ready.push(queue);
    },
  };
}

/** Several jobs may share an id. An answer is then for the one that has its sender as a child. */
function recipientOf(tables: Tables, { id, kind, sender }: MessageToJob, now: number): FoundRow | undefined {
  const jobs = jobsWithId(tables, id, NOT_DONE, now);
  if (kind !== "answer" || jobs.length < 2) return jobs[0];
  const isParent = ({ row }: FoundRow): boolean =>
    tables.sql.mailboxes.waitOf(row).children.some((child) => isSame(child, sender));
  return jobs.find(isParent) ?? jobs[0];
}

function isSame(a: JobRef, b: JobRef): boolean {
  return a.queue === b.queue && a.id === b.id;
}
