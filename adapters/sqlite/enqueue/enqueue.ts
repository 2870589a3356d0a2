import type { Enqueued, FollowUp, NewJob } from "../../../src/broker.ts";
import { ALL_STATES, withoutTakenId } from "../../kit/core.ts";
import { messagesOfNew } from "../../kit/groups.ts";
import { levelOf } from "../../kit/levels.ts";
import { type Outcome, toEnqueued } from "../../kit/outcomes.ts";
import { REMEMBER_GROUP_MS, REMEMBER_REQUEST_MS } from "../../kit/remembered.ts";
import { jobsWithId } from "../admin/find.ts";
import { removeWaiting } from "../admin/manage.ts";
import type { SqlRow } from "../connection/driver.ts";
import { placeOfNew } from "../limits/keys.ts";
import { dueTime } from "../tables/clock.ts";
import { forgetDone } from "../tables/done.ts";
import { storedBody, storedHeaders } from "../tables/rows.ts";
import { type Statements, Tables } from "../tables/statements.ts";
import { forgetSeen, hasOtherKey, holdersOf, UNTIL_STARTED } from "./ids.ts";

/**
 * The number of expired ids that an enqueue or a single job deletes on top of those it adds, so that they
 * cannot pile up.
 */
const FORGET_PER_ENQUEUE = 8;
const FORGET_PER_JOB = 1;

/** The stored answer to a request has one of these for each job, up to the last one that was not added. */
const LETTERS: Readonly<Record<Outcome, string>> = { added: "a", duplicate: "d", otherKey: "o" };
const OUTCOMES = Object.keys(LETTERS) as Outcome[];

interface EnqueueOutcome {
  readonly answers: readonly Enqueued[];
  /**
   * True if jobs were added. Delayed ones count too, because a sleeping worker must learn the new due time.
   */
  readonly isNews: boolean;
}

/** Adds jobs. If the request was sent before, returns the same result as then. Call within a transaction. */
export function enqueueJobs(
  tables: Tables,
  requestId: string,
  jobs: readonly NewJob[],
  now: number,
  windowMs: number,
): EnqueueOutcome {
  const { sql, queue } = tables;
  const before = sql.seen.get(queue, "request", requestId);
  if (before !== undefined && Number(before.until) > now) {
    const letters = String(before.answer);
    const outcomeAt = (index: number) => OUTCOMES.find((one) => LETTERS[one] === letters[index]);
    return { answers: jobs.map(({ id }, index) => toEnqueued(id, outcomeAt(index))), isNews: false };
  }
  const outcomes = jobs.map((job) => addJob(tables, job, now, windowMs));
  const last = outcomes.findLastIndex((one) => one !== "added");
  const letters = outcomes.slice(0, last + 1).map((one) => LETTERS[one]);
  sql.see.run(queue, "request", requestId, now + Math.max(windowMs, REMEMBER_REQUEST_MS), letters.join(""));
  const added = jobs.filter((_, index) => outcomes[index] === "added");
  forgetSeen(
    sql,
    now,
    added.reduce((sum, job) => sum + seenRowsOf(job), 1 + FORGET_PER_ENQUEUE),
  );
  return { answers: jobs.map(({ id }, index) => toEnqueued(id, outcomes[index])), isNews: added.length > 0 };
}

/** Returns how many rows of `eddy_seen` a job may leave: one for its id, and one for its key's rate. */
export function seenRowsOf({ dedupe, key }: Pick<NewJob, "dedupe" | "key">): number {
  return (dedupe ? 1 : 0) + (key === undefined ? 0 : 1);
}

/** Adds a job, unless its id is taken. */
function addJob(tables: Tables, job: NewJob, now: number, windowMs: number): Outcome {
  const { sql, queue } = tables;
  const { id, key, unique, delayMs } = job;
  const outcome = job.dedupe ? makeWay(tables, job, now) : "added";
  if (outcome === "otherKey") return outcome;
  for (const message of messagesOfNew(job, outcome === "added")) sql.groups.messages.push(message);
  if (outcome === "duplicate") return outcome;
  if (job.dedupe) forgetDone(tables, id);
  if (job.replacesDone) sql.forgetSeen.run(queue, "job", id);
  const isDelayed = delayMs > 0;
  const place = key === undefined || isDelayed ? undefined : placeOfNew(tables, key, now);
  sql.addJob.run(
    queue,
    isDelayed ? "delayed" : (place?.state ?? "ready"),
    levelOf(job.priority),
    now,
    isDelayed ? dueTime(now, delayMs) : (place?.dueAt ?? null),
    id,
    storedHeaders(job.headers),
    storedBody(job.body),
    job.dedupe ? (unique === undefined ? windowMs : UNTIL_STARTED) : null,
    job.saved ?? null,
    key ?? null,
    place?.turn ?? null,
  );
  for (const { name, version, value } of job.records ?? [])
    sql.records.put.run(queue, name, version, null, value);
  return outcome;
}

/** Decides whether a job gets its id. Removes the jobs that it replaces. */
function makeWay(tables: Tables, { id, key, unique, replacesDone }: NewJob, now: number): Outcome {
  const holders = holdersOf(tables, id, now);
  let inTheWay = replacesDone ? outlasting(tables, id, replacesDone.doneAt, now) : holders;
  if (hasOtherKey(holders, key) || hasOtherKey(inTheWay, key)) return "otherKey";
  if (unique === "latest" && holders.length > 0) {
    removeWaiting(tables, id, now);
    inTheWay = holdersOf(tables, id, now);
  }
  return inTheWay.length > 0 ? "duplicate" : "added";
}

/** Returns the jobs that keep out one with `replacesDone`. */
function outlasting(tables: Tables, id: string, doneAt: number, now: number): SqlRow[] {
  const rows = jobsWithId(tables, id, ALL_STATES, now).map(({ row }) => row);
  const done = tables.sql.doneJob.get(tables.queue, id, now);
  return done !== undefined && Number(done.done_at) > doneAt ? [...rows, done] : rows;
}

/** The number of the queue that has a new job now. Undefined if the job is added later, or elsewhere. */
export type FollowUpResult = number | "duplicate" | undefined;

/** Adds a job that has no caller. That of a group is added with the group's last ack. */
export function addFollowUp(sql: Statements, followUp: FollowUp, now: number): FollowUpResult {
  const { job, group, dedupeWindowMs } = followUp;
  const queue = queueNumber(sql, followUp.queue);
  if (group !== undefined && !countAck(sql, queue, group, now)) return undefined;
  const tables = new Tables(sql, queue);
  const outcome = addOneJob(tables, job, now, dedupeWindowMs);
  if (outcome === "otherKey") addOneJob(tables, withoutTakenId(job), now, dedupeWindowMs);
  return outcome === "duplicate" ? outcome : queue;
}

/** Counts an ack of a group. Returns true if it was the last one. */
export function countAck(
  sql: Statements,
  queue: number,
  group: NonNullable<FollowUp["group"]>,
  now: number,
): boolean {
  forgetSeen(sql, now, 1 + FORGET_PER_JOB);
  const acked = Number(sql.seen.get(queue, "group", group.id)?.answer ?? 0) + 1;
  if (acked < group.size) {
    sql.see.run(queue, "group", group.id, now + REMEMBER_GROUP_MS, String(acked));
    return false;
  }
  sql.forgetSeen.run(queue, "group", group.id);
  return true;
}

/** Adds a job that belongs to no request, unless its id is taken. */
export function addOneJob(tables: Tables, job: NewJob, now: number, windowMs: number): Outcome {
  if (seenRowsOf(job) > 0) forgetSeen(tables.sql, now, seenRowsOf(job) + FORGET_PER_JOB);
  return addJob(tables, job, now, windowMs);
}

/** Returns the number of a queue, and creates the queue if it is missing. */
export function queueNumber(sql: Statements, name: string): number {
  const known = sql.queueNumber.get(name);
  if (known === undefined) sql.addQueue.run(name);
  return Number((known ?? sql.queueNumber.get(name))?.n);
}
