/**
 * A drain: a worker that stops on its own. It runs jobs until the queues are empty or its budget is used up,
 * settles them, releases those that did not start, and reports.
 *
 * @module
 */

import * as v from "valibot";
import type { Broker } from "../broker.ts";
import type { WorkerDefinition, WorkerQueue } from "../define/worker.ts";
import { WorkerStoppedError } from "../errors.ts";
import type { LogSink } from "../log.ts";
import type { Platform } from "../platform.ts";
import { OutOfBudgetError } from "../running_job/job_budget.ts";
import {
  callable,
  DEFINITION,
  invalid,
  options,
  PORTS,
  SIGNAL,
  validate,
  validateValue,
  whole,
} from "../util/validate.ts";
import { ClaimSize } from "../worker/claim_size.ts";
import type { EventListener } from "../worker/events.ts";
import { eventsOf } from "../worker/listeners.ts";
import { WorkerLoop, type WorkerLoopDeps } from "../worker/loop.ts";
import type { QueueState } from "../worker/state.ts";
import { DrainBudget, type DrainLimits, NOTHING_SPENT, type Spent } from "./budget.ts";
import { IdleQueues } from "./idle_queues.ts";
import { Lingering } from "./lingering.ts";
import { recordEnd } from "./record_end.ts";
import { buildReport, type DrainReport } from "./report.ts";
import { Turns } from "./turns.ts";
import { isLimitInDoubt } from "./waiting.ts";

export type { DrainEnd, DrainReport } from "./report.ts";

/** The limits of a drain. Default: those of one invocation on this platform. */
export interface BudgetOptions {
  /** Wall time, in milliseconds. */
  readonly maxMs?: number | undefined;
  /** Requests of the broker and of `job.fetch` together. On Cloudflare Workers, every `fetch` counts. */
  readonly maxRequests?: number | undefined;
  readonly maxJobs?: number | undefined;
  /**
   * The drain waits for rate-limited jobs and near retries that are due within this time of its start, in
   * milliseconds. With 0 it never waits. Default: `maxMs` if you set it, otherwise 50 seconds.
   */
  readonly maxWaitMs?: number | undefined;
  /**
   * The processor time of one handler call, in milliseconds. The drain adds its own, and takes no more jobs
   * than fit into `platform.limits.cpuMs`. No runtime lets a program measure this.
   */
  readonly cpuMsPerJob?: number | undefined;
  /**
   * The requests of one job that the drain cannot count, such as calls of bindings. The drain adds those that
   * it counts. By default it learns this number from the requests that the platform refuses.
   */
  readonly requestsPerJob?: number | undefined;
}

export interface DrainDeps {
  readonly broker: Broker;
  readonly platform: Platform;
  /**
   * Receives log lines, unless the definition has a `log` of its own. By default they are printed as JSON.
   * Pass `() => {}` for silence.
   */
  readonly log?: LogSink | undefined;
  readonly on?: EventListener | undefined;
  /** The names of the queues to drain. By default all of the definition. */
  readonly queues?: readonly string[] | undefined;
  /** Ends the drain early and gracefully. */
  readonly signal?: AbortSignal | undefined;
  readonly budget?: BudgetOptions | undefined;
}

/** The options of a budget that HTTP takes too. */
export const BUDGET_LIMITS = {
  maxMs: v.optional(whole(1)),
  maxRequests: v.optional(whole(1)),
  maxJobs: v.optional(whole(1)),
  maxWaitMs: v.optional(whole(0)),
};

/** The options of a budget that say what one job costs. */
export const JOB_COSTS = {
  cpuMsPerJob: v.optional(v.custom<number>((ms) => typeof ms === "number" && ms > 0, "milliseconds above 0")),
  requestsPerJob: v.optional(whole(0)),
};

export const BUDGET = options({ ...BUDGET_LIMITS, ...JOB_COSTS });

const DEPS = options({
  ...PORTS,
  log: v.optional(callable<LogSink>()),
  on: v.optional(callable<EventListener>()),
  queues: v.optional(v.array(v.string("a queue's name"), "a list of queue names")),
  signal: v.optional(SIGNAL),
  budget: v.optional(BUDGET, {}),
});

/** A drain gives up on a broker after this many failed requests in a row. */
const MOST_FAILURES = 6;
/** Ends the waiting before a cron that runs every minute starts the next drain. In milliseconds. */
const DEFAULT_WAIT_MS = 50_000;
/** The processor time that Eddy plans for its own work on one job, in milliseconds. */
const OWN_CPU_MS_PER_JOB = 0.2;

/** The options that only Eddy's own hosts set, such as Durable Objects. */
export interface HostOptions {
  /** For a host whose broker cannot read other queues. */
  readonly readerFor?: WorkerLoopDeps["readerFor"];
  /** Begins the ids of the drain's leases, so that the host can tell them from others. */
  readonly leasePrefix?: string;
  /** Pass `WorkWatch` to have the broker report new jobs. */
  readonly watch?: WorkerLoopDeps["watch"];
  /** False to never give one job the whole budget. Default true. */
  readonly mayRunAlone?: boolean;
  /** False if nobody reads the report's `left`. A drain that ran jobs then does not count. Default true. */
  readonly countsLeft?: boolean;
  /** Receives a function that makes the drain poll its queues. It does nothing after the drain's end. */
  readonly onStart?: (wake: () => void) => void;
  /** The longest time to stay for a job that has begun to wait. See `lingering.ts`. Default `maxWaitMs`. */
  readonly lingerMs?: number;
  /** Counts against the budget. The report's `ms` and `requests` include it. */
  readonly spent?: Spent;
}

/**
 * Drains queues within a budget.
 *
 * @example
 * ```ts
 * const report = await drain(worker, { broker, platform, budget: { maxMs: 20_000 } });
 * ```
 *
 * @throws {InvalidOptionError} if an option is unknown or cannot be used.
 * @throws {RangeError} if the budget has no room for a single job, or if a queue is unknown.
 * @throws {BrokerRefusedError | BrokerError} if the broker cannot be used or fails again and again.
 */
export function drain(definition: WorkerDefinition, deps: DrainDeps): Promise<DrainReport> {
  return hostedDrain(definition, deps, {});
}

/** Like {@linkcode drain}, with the options of a host. */
export async function hostedDrain(
  definition: WorkerDefinition,
  deps: DrainDeps,
  {
    mayRunAlone = true,
    countsLeft = true,
    onStart,
    lingerMs,
    spent = NOTHING_SPENT,
    ...forLoop
  }: HostOptions,
): Promise<DrainReport> {
  validateValue("worker", DEFINITION, definition, "to drain");
  const { budget: given } = validate(DEPS, deps, "to drain");
  const { broker, platform, signal } = deps;
  const queues = chosenQueues(definition, deps.queues);
  const whole = resolveBudget(given, platform);
  const limits = { ...whole, maxJobs: whole.maxJobs - spent.jobs };
  const budget = new DrainBudget(platform, broker, limits, spent);
  const events = eventsOf(definition, deps.on);
  let failure: Error | undefined;
  let failures = 0;
  const lingering = new Lingering(platform, lingerMs ?? limits.maxWaitMs);
  events.on((event) => {
    lingering.hear(event);
    if (event.type === "claimed") failures = 0;
    if (event.type === "finished" && event.waiting) budget.countStep();
    if (event.type !== "brokerError") return;
    if (platform.requestMeter?.isLimitError(event.error)) return budget.hitRequestLimit(true);
    if (event.retryInMs === undefined) return;
    failures += 1;
    if (failures >= MOST_FAILURES) failure ??= event.error;
  });

  const loopDeps = {
    ...forLoop,
    broker,
    platform,
    events,
    log: definition.log ?? deps.log ?? platform.log,
    around: definition.around,
    schedules: definition.schedules,
    queues,
    maxHeldBytes: definition.maxHeldBytes,
    history: definition.history !== false,
    refused: (error) => {
      failure ??= error;
    },
    claimSize: ClaimSize,
    budget,
  } satisfies WorkerLoopDeps;
  const loop = new WorkerLoop(loopDeps);
  const idle = new IdleQueues(loopDeps, loop);
  await idle.start();
  const turns = new Turns(loopDeps, loop, idle.wanted);
  const moreRequests = await turns.openFirst(limits, spent.requests);
  budget.opened(loop.state.queues, moreRequests);
  if (mayRunAlone) budget.whole.choose(loop.state.queues, () => platform.random());

  const graceMs = () => Math.max(0, Math.min(definition.graceMs, budget.workEndsAt - platform.now()));
  // Runs at once, even if a handler aborts the signal. So no other handler starts.
  const onAbort = () => {
    const reason = typeof signal?.reason === "string" ? signal.reason : "its signal was aborted";
    events.emit({ type: "stopping", reason, running: loop.running, graceMs: graceMs() });
    loop.beginStop(graceMs());
  };
  signal?.addEventListener("abort", onAbort);
  let isOutOfTime: boolean;
  try {
    // The loop claims and runs jobs from here on. It asks the budget before each step.
    if (signal?.aborted !== true) await loop.start();
    onStart?.(() => {
      idle.pollSoon();
      loop.poll(loop.state.queues.map(({ name }) => name));
    });
    const isEnded = () => failure !== undefined || signal?.aborted === true;
    const isOver = () =>
      isEnded() ||
      (loop.state.queues.every((queue) => queue.stoppedTaking !== undefined && queue.isIdle) &&
        !turns.isOpening &&
        !turns.hasRoom &&
        idle.isSettled);
    let lateMs = await untilWorkEnds(loop, turns, idle, budget, platform, isOver);
    while (lingering.until !== undefined && !isEnded() && platform.now() < budget.workEndsAt) {
      await loop.until(Math.min(lingering.until ?? 0, budget.workEndsAt), () => isEnded() || !isOver());
      lateMs = await untilWorkEnds(loop, turns, idle, budget, platform, isOver);
    }
    isOutOfTime = !isOver();
    // Handlers get half of the reserve to react to their signal. The other half is for the last verdicts. A
    // drain without a time limit has no reserve.
    const abortWaitMs =
      budget.overAt === Number.POSITIVE_INFINITY ? definition.abortWaitMs : budget.reserve.ms / 2;
    await loop.stop(
      isOutOfTime ? new OutOfBudgetError("time") : new WorkerStoppedError("the drain is over"),
      {
        graceMs: signal?.aborted ? graceMs() : 0,
        abortWaitMs: Math.min(definition.abortWaitMs, abortWaitMs),
        settleWaitMs: definition.settleWaitMs,
        overAt: budget.overAt + lateMs,
      },
    );
  } finally {
    signal?.removeEventListener("abort", onAbort);
    budget.close();
  }
  if (failure !== undefined) throw failure;
  await turns.passOn();
  if (turns.failure !== undefined) throw turns.failure;
  const unopened = loop.state.queues.length + idle.count < queues.length ? "requests" : undefined;
  const cause = isOutOfTime ? "time" : signal?.aborted ? "signal" : unopened;
  const report = await buildReport(loop, { ...loopDeps, countsLeft, idle }, cause);
  return await recordEnd(loop.recorders, report, budget, platform);
}

/**
 * Waits until the drain is over, or until handlers have no time left. Their time depends on how long requests
 * take. Opens more queues meanwhile, if they take turns or get work.
 *
 * @returns How late the end was noticed, in milliseconds: a handler computed past it.
 */
async function untilWorkEnds(
  loop: WorkerLoop,
  turns: Turns,
  idle: IdleQueues,
  budget: DrainBudget,
  platform: Platform,
  isOver: () => boolean,
): Promise<number> {
  for (;;) {
    const { workEndsAt } = budget;
    const { pollAt } = idle;
    await loop.until(
      Math.min(workEndsAt, pollAt),
      () =>
        isOver() ||
        turns.hasRoom ||
        idle.pollAt !== pollAt ||
        loop.state.queues.some(isLimitInDoubt) ||
        budget.workEndsAt !== workEndsAt,
    );
    const lateMs = Math.max(0, platform.now() - workEndsAt);
    if (isOver() || platform.now() >= budget.workEndsAt) return lateMs;
    if (turns.hasRoom) void turns.openNext();
    if (idle.pollAt <= platform.now()) void idle.poll();
    for (const queue of loop.state.queues.filter(isLimitInDoubt)) void checkBacklog(loop, queue, budget);
  }
}

/** Asks the broker whether a queue has ready jobs, which its rate limit then keeps back. Never rejects. */
async function checkBacklog(loop: WorkerLoop, queue: QueueState, budget: DrainBudget): Promise<void> {
  queue.hasBacklog = true;
  // The broker may need a second request to load its script.
  if (!budget.hasRequests(budget.isRemote ? 2 + budget.reserve.requests : 0)) return;
  try {
    const sizes = await loop.brokerQueues.find(({ name }) => name === queue.name)?.sizes?.();
    queue.hasBacklog = sizes?.ready !== 0;
  } catch {
    // Waiting in vain does less harm than leaving jobs behind.
  }
  loop.poll([]);
}

function chosenQueues(
  definition: WorkerDefinition,
  names: readonly string[] | undefined,
): readonly WorkerQueue[] {
  if (names === undefined) return definition.queues;
  const known = new Map(definition.queues.map((one) => [one.handler.queue.name, one]));
  return [...new Set(names)].map((name) => {
    const one = known.get(name);
    if (one === undefined) {
      throw new RangeError(
        `Cannot drain queue ${name.slice(0, 100)}: the worker has no such queue; it has ${[...known.keys()].join(", ")}`,
      );
    }
    return one;
  });
}

function resolveBudget(options: BudgetOptions, { limits }: Platform): DrainLimits {
  const { maxMs = limits.wallMs, maxRequests = limits.requests, maxJobs, maxWaitMs, cpuMsPerJob } = options;
  const byCpu = jobsByCpu(cpuMsPerJob ?? 0, limits.cpuMs);
  return {
    maxMs,
    maxRequests,
    // The caller's own number counts more than an estimate of Eddy's processor time.
    maxJobs: cpuMsPerJob === undefined ? (maxJobs ?? byCpu) : Math.min(maxJobs ?? byCpu, byCpu),
    // Where requests are limited, that limit ends a run of steps.
    maxCpuMs: Number.isFinite(limits.requests) ? Number.POSITIVE_INFINITY : limits.cpuMs,
    cpuMsPerJob: (cpuMsPerJob ?? 0) + OWN_CPU_MS_PER_JOB,
    requestsPerJob: options.requestsPerJob,
    maxWaitMs: maxWaitMs ?? options.maxMs ?? DEFAULT_WAIT_MS,
    waitsForDelayed: maxWaitMs !== undefined || Number.isFinite(maxMs),
  };
}

function jobsByCpu(cpuMsPerJob: number, cpuMs: number): number {
  if (cpuMsPerJob <= cpuMs) return Math.max(1, Math.floor(cpuMs / (cpuMsPerJob + OWN_CPU_MS_PER_JOB)));
  const expected = `expected at most the ${cpuMs} ms that an invocation has`;
  throw invalid("budget.cpuMsPerJob", cpuMsPerJob, "to drain", expected);
}
