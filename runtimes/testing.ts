/**
 * Runs a worker's jobs in a test, without a server and without waiting for retries.
 *
 * @example
 * ```ts
 * const jobs = testWorker(worker);
 * await jobs.enqueue(emails, { to: "ada@example.com" });
 * const [result] = await jobs.run();
 * assert.equal(result?.state, "done");
 * ```
 *
 * @module
 */

import { MemoryBroker } from "../adapters/memory.ts";
import { shownHeaders } from "../src/groups/headers.ts";
import {
  type BrokerQueue,
  defineWorker,
  drain,
  type Enqueued,
  type EnqueueOptions,
  type EventListener,
  type Platform,
  Producer,
  type QueueHandler,
  type QueueRef,
  type RawBody,
  type WorkerDefinition,
} from "../src/mod.ts";
import { shownId } from "../src/names.ts";
import { scheduleEditor } from "../src/schedules/editor.ts";
import { type Duration, durationMs } from "../src/util/duration.ts";
import { type JobWait, waitingFor } from "../src/waits/details.ts";
import { asyncContext } from "./async_context.ts";
import { setTimer } from "./long_timer.ts";

/** How one job ended. */
export interface TestResult {
  readonly id: string;
  readonly queue: string;
  /** `"dead"` for a dead letter. */
  readonly state: "done" | "dead";
  /** How often the handler was called, 1 or more. An invalid body counts as an attempt as well. */
  readonly attempts: number;
  /** Why the job is dead: the last error that its handler threw. */
  readonly error: Error | undefined;
}

export interface TestWorker extends Pick<Producer, "signal" | "find" | "cancel" | "runNow"> {
  /** Enqueues a job, as `Producer.enqueue` does. */
  enqueue<Input>(queue: QueueRef<Input>, body: NoInfer<Input>, options?: EnqueueOptions): Promise<Enqueued>;
  /**
   * Runs all jobs until each is done or dead. Skips the time until delayed jobs and retries are due. Returns
   * the results in the order in which the jobs were enqueued, and then those of jobs that handlers enqueued.
   * Sleeps and timeouts pass too. A job that waits for a signal without a timeout stays in its queue.
   *
   * @throws {RangeError} if a job would wait forever for a child that the worker has no handler for.
   */
  run(): Promise<TestResult[]>;
  /**
   * Lets time pass, and runs what comes due: schedules, delayed jobs, retries and waits. Returns the results
   * like `run`, which starts no schedules.
   */
  pass(duration: Duration): Promise<TestResult[]>;
}

/** The end of one attempt. */
export interface Attempt {
  /** `"retry"` if the job would run again, `"dead"` if it became a dead letter. */
  readonly state: "done" | "retry" | "dead";
  /** Why it did not succeed: the error that its handler threw, or the reason that it gave. */
  readonly error: Error | undefined;
  /** The delay before the next attempt, in milliseconds. */
  readonly retryInMs: number | undefined;
  /** The value that the handler returned, as JSON keeps it. */
  readonly result: unknown;
  /** The jobs that the handler enqueued. */
  readonly enqueued: readonly EnqueuedJob[];
  /** The job's open waits, if the handler got to one. The state is then `"retry"`. */
  readonly waitingFor?: readonly JobWait[];
}

/** A job that a handler enqueued, as far as tests look at it. */
export interface EnqueuedJob {
  readonly id: string;
  readonly queue: string;
  readonly body: unknown;
  readonly delayMs: number;
  readonly headers: Readonly<Record<string, string>>;
}

/**
 * Runs a handler once and returns how that ended.
 *
 * @example
 * ```ts
 * const { state, enqueued } = await runOnce(orders.handle(handleOrder), { id: "A-1" });
 * ```
 *
 * @throws as `Producer.enqueue`, if the job cannot be enqueued.
 */
export async function runOnce(
  handler: QueueHandler,
  body: unknown,
  options: EnqueueOptions = {},
): Promise<Attempt> {
  const platform = testPlatform(() => 0);
  const broker = new MemoryBroker({ now: platform.now, wallNow: platform.wallNow });
  const producer = new Producer({ broker, platform });
  const { queue } = handler;
  const { id } = await producer.enqueue(queue as QueueRef, body, options);
  await producer.runNow(queue, id);
  let error: Error | undefined;
  let retryInMs: number | undefined;
  const on: EventListener = (event) => {
    if (event.type !== "finished") return;
    retryInMs = event.retryInMs;
    if (event.reason !== undefined) error = event.error ?? new Error(event.reason);
  };
  // A finished job has the result.
  const worker = defineWorker({ queues: [{ ...handler, options: { ...handler.options, keepDone: {} } }] });
  await drain(worker, { broker, platform, on, budget: { maxJobs: 1 } });
  const job = await producer.find(queue, id);
  const state = job?.state === "done" || job?.state === "dead" ? job.state : "retry";
  const others = (await waitingJobs(broker)).filter((other) => other.id !== id);
  return {
    state,
    error,
    retryInMs,
    result: job?.result,
    enqueued: others,
    ...(job?.waitingFor && { waitingFor: job.waitingFor }),
  };
}

/** Returns the jobs that wait in any queue. */
async function waitingJobs(broker: MemoryBroker): Promise<EnqueuedJob[]> {
  const jobs: EnqueuedJob[] = [];
  for (const name of await broker.queues()) {
    const queue = broker.queue(name, { leaseMs: 1_000, requestTimeoutMs: 1_000, dedupeWindowMs: 0 });
    await queue.open();
    for (const state of ["ready", "delayed"] as const) {
      for (const { id, body, headers, dueAt, enqueuedAt } of (await queue.peek?.(state, MOST_JOBS)) ?? []) {
        const delayMs = dueAt === undefined ? 0 : Math.round(dueAt - enqueuedAt);
        jobs.push({
          id: shownId(id),
          queue: name,
          body: parsed(body),
          delayMs,
          headers: shownHeaders(headers),
        });
      }
    }
  }
  return jobs;
}

/** Returns what the worker's jobs wait for, or undefined if one of them would go on as time passes. */
async function endlessWaits(
  broker: MemoryBroker,
  { queues }: WorkerDefinition,
): Promise<JobWait[] | undefined> {
  const all: JobWait[] = [];
  for (const { handler, options } of queues) {
    const queue = broker.queue(handler.queue.name, options.settings) as Required<BrokerQueue>;
    await queue.open();
    const { ready, waiting = 0, held } = await queue.sizes();
    if (ready - waiting + held > 0) return undefined;
    for (const job of await queue.peek("delayed", MOST_JOBS)) {
      const waits = waitingFor(job);
      if (waits === undefined || waits.some(({ until }) => until !== undefined)) return undefined;
      all.push(...waits);
    }
  }
  return all;
}

function assertChildrenCanRun(waits: readonly JobWait[], { queues }: WorkerDefinition): void {
  for (const { name, child } of waits) {
    if (child === undefined || queues.some(({ handler }) => handler.queue.name === child.queue)) continue;
    const why = `the worker has no handler for queue "${child.queue}"`;
    throw new RangeError(`A job waits for its child "${name}", but ${why}. Add one to queues`);
  }
}

/** Returns a body as a value, if it is JSON. */
function parsed(body: RawBody): unknown {
  if (typeof body !== "string") return body;
  try {
    return JSON.parse(body);
  } catch {
    return body;
  }
}

/** A run ends with an error after this many attempts: some job keeps enqueueing another one. */
const MOST_JOBS = 10_000;

export interface TestOptions {
  /** The time at the start. Default: the current time. */
  readonly now?: Date | undefined;
}

/** Returns a worker for one test. Its jobs are kept in memory, and nothing is logged. */
export function testWorker(worker: WorkerDefinition, { now }: TestOptions = {}): TestWorker {
  if (Object(worker).kind === "eddy-jobs")
    throw new TypeError("testWorker needs a worker's definition. Write testWorker(jobs.worker())");
  let skippedMs = 0;
  const platform = testPlatform(() => skippedMs, now?.getTime());
  const broker = new MemoryBroker({ now: platform.now, wallNow: platform.wallNow });
  const producer = new Producer({ broker, platform });
  const enqueued: string[] = [];
  const results: TestResult[] = [];
  const on: EventListener = (event) => {
    if (event.type !== "finished" || (event.verdict !== "ack" && event.verdict !== "dead")) return;
    const { jobId: id, queue, attempt: attempts, reason } = event;
    const error = event.error ?? (reason === undefined ? undefined : new Error(reason));
    results.push({ id, queue, state: event.verdict === "ack" ? "done" : "dead", attempts, error });
  };
  /** Runs jobs until none is left, or until this time on the platform's clock. */
  const runUntil = async (endAt: number, definition: WorkerDefinition) => {
    for (let rounds = 1; ; rounds += 1) {
      const report = await drain(definition, {
        broker,
        platform,
        on,
        budget: { maxJobs: MOST_JOBS, maxWaitMs: 0 },
      });
      if (report.stopped === "jobs")
        throw new Error(`Jobs are left after ${MOST_JOBS} attempts. Does a job enqueue itself again?`);
      const waits = endAt === Infinity ? await endlessWaits(broker, definition) : undefined;
      if (waits !== undefined) return assertChildrenCanRun(waits, definition);
      if (endAt === Infinity && rounds >= MOST_JOBS)
        throw new Error(
          `Jobs are left after ${MOST_JOBS} waits. If a job sleeps in an endless loop, use pass`,
        );
      const { nextDueMs } = report;
      const leftMs = endAt - platform.now();
      // The drain rounds up.
      const isOver = nextDueMs === null || nextDueMs - 1 > leftMs;
      const skipMs = isOver ? leftMs : nextDueMs;
      if (skipMs !== Number.POSITIVE_INFINITY) skippedMs += Math.max(0, skipMs);
      if (isOver) return;
    }
  };
  /** Removes the schedules that the last drain has added. Otherwise `run` would wait for them. */
  const removeSchedules = async () => {
    for (const { handler, options } of worker.queues) {
      const queue = broker.queue(handler.queue.name, options.settings);
      await queue.open();
      const schedules = scheduleEditor(broker, queue, platform);
      for (const { name } of await schedules.list()) await schedules.remove(name);
    }
  };
  const takeResults = () => {
    const place = ({ id }: TestResult) => (enqueued.includes(id) ? enqueued.indexOf(id) : enqueued.length);
    return results.splice(0).sort((a, b) => place(a) - place(b));
  };
  return {
    async enqueue(queue, body, options) {
      if (!worker.queues.some(({ handler }) => handler.queue.name === queue.name))
        throw new RangeError(`The worker has no queue "${queue.name}"`);
      const job = await producer.enqueue(queue, body, options);
      enqueued.push(job.id);
      return job;
    },
    signal: (...call) => producer.signal(...call),
    find: (...call) => producer.find(...call),
    cancel: (...call) => producer.cancel(...call),
    runNow: (...call) => producer.runNow(...call),
    async run() {
      await runUntil(Number.POSITIVE_INFINITY, { ...worker, schedules: undefined });
      return takeResults();
    },
    async pass(duration) {
      await runUntil(platform.now() + durationMs("duration", duration, "to pass"), worker);
      await removeSchedules();
      return takeResults();
    },
  };
}

function testPlatform(skippedMs: () => number, wallStart = Date.now()): Platform {
  const endless = Number.POSITIVE_INFINITY;
  // The two clocks move together, so that differences between their times are exact.
  const startedAt = wallStart - performance.now();
  return {
    name: "testing",
    now: () => performance.now() + skippedMs(),
    wallNow: () => startedAt + performance.now() + skippedMs(),
    setTimer,
    random: () => Math.random(),
    randomId: () => crypto.randomUUID(),
    fetch: (input, init) => fetch(input, init),
    openWebSocket: (url) => new WebSocket(url),
    keepAlive: () => {},
    onStop: () => () => {},
    limits: { wallMs: endless, cpuMs: endless, requests: endless, connections: endless },
    asyncContext,
    clockStopsDuringCpu: false,
  };
}
