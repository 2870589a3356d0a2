/**
 * The invocations whose cost on NATS is measured.
 *
 * @module
 */

/** Jobs for the first queue. */
export interface Fill {
  readonly jobs: number;
  readonly bytes?: number;
  readonly delay?: number;
  /** The jobs take turns among so many keys. */
  readonly keys?: number;
}

export interface Invocation {
  /** The options of one enqueue. Without them, the invocation is a cron. */
  readonly enqueue?: { readonly delay?: number; readonly key?: string };
  /** The jobs that a cron runs. Default 0. */
  readonly runs?: number;
  /** Default 1. */
  readonly queues?: number;
  readonly isWorkflow?: boolean;
  readonly isOrdered?: boolean;
  /** Enqueued once. */
  readonly beside?: Fill;
  /** Enqueued before each invocation, into an empty queue. Their delay is over when it starts. */
  readonly finds?: Fill;
  /** True if bare nats.ws can do the same. */
  readonly hasBare?: boolean;
}

const DAY_MS = 86_400_000;

export const INVOCATIONS: Readonly<Record<string, Invocation>> = {
  enqueue: { enqueue: {}, hasBare: true },
  "enqueue-delayed": { enqueue: { delay: DAY_MS } },
  "enqueue-run": { enqueue: {}, isWorkflow: true },
  empty: { hasBare: true },
  "empty-10-queues": { queues: 10, hasBare: true },
  "empty-workflow": { isWorkflow: true },
  "empty-1000-delayed": { beside: { jobs: 1_000, delay: DAY_MS } },
  "empty-100000-delayed": { beside: { jobs: 100_000, delay: DAY_MS } },
  "one-job": { runs: 1, finds: { jobs: 1 }, hasBare: true },
  "one-run": { runs: 1, finds: { jobs: 1 }, isWorkflow: true },
  "30-of-1000-ready": { runs: 30, finds: { jobs: 1_000 } },
  "30-of-1000-due": { runs: 30, finds: { jobs: 1_000, delay: 500 } },
  "5-of-300-due-400kB": { runs: 5, finds: { jobs: 300, delay: 500, bytes: 400_000 } },
  "enqueue-key": { enqueue: { key: "a" }, isOrdered: true },
  "30-beside-1000-keys": { runs: 30, beside: { jobs: 2_000, keys: 1_000 }, isOrdered: true },
  "30-beside-10000-keys": { runs: 30, beside: { jobs: 20_000, keys: 10_000 }, isOrdered: true },
};
