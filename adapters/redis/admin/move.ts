/**
 * Turns moved jobs into what the scripts in `scripts/admin/move.ts` store, and back.
 *
 * @module
 */
import type { MovedBatch, MovedJob } from "../../../src/broker.ts";
import { standInId } from "../enqueue_parts.ts";
import { newRecord, readRecord } from "../format/job_record.ts";
import { readJob } from "./peek.ts";

/** Returns the batch in a reply. Undefined if there is none. */
export function readBatch([id, ...texts]: readonly string[]): MovedBatch | undefined {
  if (id === undefined) return undefined;
  const jobs: MovedJob[] = [];
  for (let at = 0; at + 1 < texts.length; at += 2)
    jobs.push(readMoved(texts[at] as string, texts[at + 1] as string));
  return { id, jobs };
}

function readMoved(time: string, record: string): MovedJob {
  const { state: _, ...job } =
    time === ""
      ? readJob("ready", record)
      : time.includes("|")
        ? readJob("dead", `${time}\n${record}`)
        : readJob("delayed", record, time);
  // See `scripts/storage/job_record.ts` for the format.
  const mark = /^(?:[^|]*\|){7}([ ~]?)/.exec(record)?.[1];
  return {
    ...job,
    ...readRecord(record).waits,
    dedupe: Boolean(mark),
    ...(mark === "~" && { unique: "untilStarted" }),
  };
}

/** Returns the jobs of a batch as the arguments of `MOVE_IN`. */
export function movedArgs(jobs: readonly MovedJob[]): string[] {
  const marked = jobs.some((job) => job.unique !== undefined)
    ? 2
    : jobs.some((job) => job.key !== undefined)
      ? 1
      : 0;
  const args = jobs.flatMap((job) => {
    const { enqueuedAt, attempts, dueAt = "", diedAt, error = "" } = job;
    const time = diedAt === undefined ? String(dueAt) : `${diedAt}|${JSON.stringify(error)}`;
    const fresh = { ...job, delayMs: 0 };
    const record = newRecord(fresh);
    // A new record begins with the attempts, which are 0.
    return [time, `${"0".repeat(12)}|${enqueuedAt}|${attempts}${record.slice(1)}`, standInId(fresh)];
  });
  return [String(marked), ...args];
}
