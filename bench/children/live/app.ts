/**
 * An app that uses a queue, as `live.ts` measures it. Its worker runs in the same process.
 *
 * @module
 */

/**
 * - `job`: a handler that does nothing. The job is deleted.
 * - `result`: a handler that returns a number, which is kept.
 * - `steps`: a workflow of three steps.
 * - `children`: a workflow that runs {@linkcode CHILDREN} workflows of one step, one after another.
 * - `queued`: the same, but a library that can call children directly sends them through a queue too.
 * - `sleeps`: a workflow of `sleeps` steps that return 2 kB, each followed by a sleep of 1 ms.
 */
export type Work = "job" | "result" | "steps" | "children" | "queued" | "sleeps";

export const CONCURRENCY = 16;
export const CHILDREN = 20;
export const PAGE: string = "x".repeat(2_000);
export const STEPS: readonly string[] = ["one", "two", "three"];

/** The number of a job that never ends. */
export const LONG_JOB = -1;

export function resultOf(n: number): number | Promise<never> {
  return n === LONG_JOB ? new Promise(() => {}) : n;
}

export interface AppOptions {
  readonly url: string;
  readonly work: Work;
  readonly sleeps: number;
  /** Called when a job is done. Without it, no worker runs. */
  readonly onDone: (() => void) | undefined;
}

export interface App {
  /** Resolves when the job is stored. */
  enqueue(n: number): Promise<unknown>;
  /** Enqueues a job, and resolves with its result. */
  result?(n: number): Promise<unknown>;
}
