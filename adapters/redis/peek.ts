import type { JobState, PeekedJob } from "../../src/broker.ts";
import { type ReadRecord, readRecord } from "./record.ts";

const LEVELS = { high: 0, normal: 1, low: 2 } as const;

/** Returns the jobs that a script found, in the order in which they would be claimed. */
export function readPeeked(state: JobState, found: readonly string[]): PeekedJob[] {
  switch (state) {
    case "ready":
      return found.map((record) => peekedJob(state, readRecord(record)));
    case "held":
      return found
        .map((record) => readRecord(record))
        .sort((a, b) => LEVELS[a.priority] - LEVELS[b.priority] || a.place - b.place)
        .map((record) => ({ ...peekedJob(state, record), attempts: record.attempts + 1 }));
    case "delayed": {
      // Each record is followed by its due time. The pending job of a group has none.
      const jobs: PeekedJob[] = [];
      for (let at = 0; at + 1 < found.length; at += 2) {
        jobs.push({
          ...peekedJob(state, readRecord(found[at] as string)),
          ...(found[at + 1] !== "" && { dueAt: Number(found[at + 1]) }),
        });
      }
      return jobs;
    }
    case "dead":
      // A new one moves the others, so two requests may have found the same.
      return [...new Set(found)].map((text) => {
        const { at, reason = "", record } = readEnded(text);
        return { ...peekedJob(state, record), error: reason, diedAt: at };
      });
    case "done":
      return found.map((text) => {
        const { at, reason: result, record } = readEnded(text);
        return { ...peekedJob(state, record), doneAt: at, ...(result === undefined ? {} : { result }) };
      });
  }
}

/** Reads a dead letter, `diedAt|error⏎record`, or a finished job, `doneAt|result⏎record`. */
function readEnded(text: string) {
  const bar = text.indexOf("|");
  const end = text.indexOf("\n");
  const json = text.slice(bar + 1, end);
  return {
    at: Number(text.slice(0, bar)),
    reason: json === "" ? undefined : readReason(json),
    record: readRecord(text.slice(end + 1)),
  };
}

function readReason(json: string): string {
  try {
    return String(JSON.parse(json));
  } catch {
    return json;
  }
}

function peekedJob(state: JobState, record: ReadRecord): PeekedJob {
  const { id, attempts, enqueuedAt, priority, key, headers, body, saved, waits } = record;
  return {
    id: id === "" ? "malformed" : id,
    state,
    attempts,
    enqueuedAt,
    priority,
    ...(key === undefined ? {} : { key }),
    headers,
    body,
    ...(saved === undefined ? {} : { saved }),
    ...(waits?.signals && { signals: waits.signals }),
  };
}
