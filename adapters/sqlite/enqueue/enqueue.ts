import type { Enqueued, FollowUp, NewJob } from "../../../src/broker.ts";
import { ALL_STATES } from "../../kit/core.ts";
import { messagesOfNew } from "../../kit/groups.ts";
import { levelOf } from "../../kit/levels.ts";
import { REMEMBER_GROUP_MS, REMEMBER_REQUEST_MS } from "../../kit/remembered.ts";
import { jobsWithId } from "../admin/find.ts";
import { removeWaiting } from "../admin/manage.ts";
import { placeOfNew } from "../limits/keys.ts";
import { dueTime } from "../tables/clock.ts";
import { forgetDone } from "../tables/done.ts";
import { storedBody, storedHeaders } from "../tables/rows.ts";
import { type Statements, Tables } from "../tables/statements.ts";
import { forgetSeen, isTaken, UNTIL_STARTED } from "./ids.ts";

/**
 * The number of expired ids that an enqueue or a single job deletes on top of those it adds, so that they
 * cannot pile up.
 */
const FORGET_PER_ENQUEUE = 8;
const FORGET_PER_JOB = 1;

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
    const duplicates = String(before.answer);
    const answers = jobs.map((job, i) => ({ id: job.id, duplicate: duplicates[i] === "d" }));
    return { answers, isNews: false };
  }
  let isNews = false;
  let added = 1;
  const answers = jobs.map((job): Enqueued => {
    const duplicate = !addJob(tables, job, now, windowMs);
    if (!duplicate) isNews = true;
    if (!duplicate) added += seenRowsOf(job);
    return { id: job.id, duplicate };
  });
  // One letter per job, up to the last duplicate: `d` for a duplicate.
  const letters = answers.map((one) => (one.duplicate ? "d" : "a")).join("");
  const answer = letters.slice(0, letters.lastIndexOf("d") + 1);
  sql.see.run(queue, "request", requestId, now + Math.max(windowMs, REMEMBER_REQUEST_MS), answer);
  forgetSeen(sql, now, added + FORGET_PER_ENQUEUE);
  return { answers, isNews };
}

/** Returns how many rows of `eddy_seen` a job may leave: one for its id, and one for its key's rate. */
export function seenRowsOf({ dedupe, key }: Pick<NewJob, "dedupe" | "key">): number {
  return (dedupe ? 1 : 0) + (key === undefined ? 0 : 1);
}

/** Adds a job. Returns false if its id is taken. */
function addJob(tables: Tables, job: NewJob, now: number, windowMs: number): boolean {
  const { sql, queue } = tables;
  const { id, key, unique, delayMs } = job;
  if (unique === "latest") removeWaiting(tables, id, now);
  const isNew = job.replacesDone
    ? jobsWithId(tables, id, ALL_STATES, now).length === 0 &&
      Number(sql.doneJob.get(queue, id, now)?.done_at ?? 0) <= job.replacesDone.doneAt
    : !(job.dedupe && isTaken(tables, id, now));
  for (const message of messagesOfNew(job, isNew)) sql.groups.messages.push(message);
  if (!isNew) return false;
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
  return true;
}

/**
 * Adds the job of an ack, for a group only with its last one. Returns the number of the job's queue if it was
 * added.
 */
export function addFollowUp({ sql }: Tables, followUp: FollowUp, now: number): number | undefined {
  const { queue, job, group, dedupeWindowMs } = followUp;
  if (group !== undefined && !countAck(sql, queueNumber(sql, queue), group, now)) return undefined;
  return addOneJob(sql, queue, job, now, dedupeWindowMs);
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

/** Adds a job. Returns the number of its queue, or undefined if the job's id is taken. */
export function addOneJob(
  sql: Statements,
  queueName: string,
  job: NewJob,
  now: number,
  windowMs: number,
): number | undefined {
  const queue = queueNumber(sql, queueName);
  if (seenRowsOf(job) > 0) forgetSeen(sql, now, seenRowsOf(job) + FORGET_PER_JOB);
  return addJob(new Tables(sql, queue), job, now, windowMs) ? queue : undefined;
}

/** Returns the number of a queue, and creates the queue if it is missing. */
export function queueNumber(sql: Statements, name: string): number {
  const known = sql.queueNumber.get(name);
  if (known === undefined) sql.addQueue.run(name);
  return Number((known ?? sql.queueNumber.get(name))?.n);
}
