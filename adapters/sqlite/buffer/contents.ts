/**
 * The stored form of the buffer. A change needs a new version of the schema.
 *
 * @module
 */

export interface BufferContents {
  /** In the order of their `seq`s, which are above all in the table. */
  readonly jobs: BufferedJob[];
  leases: BufferedLease[];
  readonly endedLeases: RecentContents;
  readonly seen: RecentContents;
  /** Newer values for columns, by the queue's number. */
  queues: Record<number, BufferedQueueColumns>;
  /** The jobs in the table, by the queue's number. A queue is missing until they were counted. */
  counts: Record<number, BufferedCounts>;
}

/** The columns of `eddy_jobs` that can have a value for such a job. */
export type BufferedJob = {
  seq: number;
  queue: number;
  state: string;
  level: number;
  attempts: number;
  enqueued_at: number;
  id: string;
  headers: string;
  body: string;
  isBase64: boolean;
  dedupe_ms: number | null;
  saved: string | null;
  error?: string | null;
  mailbox?: number | null | undefined;
};

/** A row of `eddy_leases`. */
export type BufferedLease = {
  n: number;
  queue: number;
  id: string;
  ended: number;
  until: number;
  held: string | null;
};

export type BufferedEntry = [key: string, until: number, value: string | null];

export interface RecentContents {
  newest: BufferedEntry[];
  /** The row of each page, and when its last entry expires. */
  pages: [n: number, until: number][];
}

export type BufferedQueueColumns = {
  memo?: string;
  recent?: string;
  normal_passed?: number;
  low_passed?: number;
  later?: string;
};

export type BufferedCounts = Record<"ready" | "delayed" | "waiting" | "dead", number>;
