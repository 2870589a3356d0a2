/**
 * The handlers of a simulated world. Each does what its job's plan says, and records the result.
 *
 * @module
 */

import type { QueueRules, Rate } from "../../../src/broker.ts";
import { jobFor } from "../../../src/define/enqueue_options.ts";
import type { Job } from "../../../src/define/job.ts";
import { type QueueHandler, queue } from "../../../src/define/queue.ts";
import type { WorkerDefinition } from "../../../src/define/worker.ts";
import { JobCancelledError, PermanentError } from "../../../src/errors.ts";
import type { ActiveJob } from "../../../src/worker/active_job.ts";
import type { LoopWatch } from "./loop_watch.ts";
import type { Machine } from "./machine.ts";
import type { Behaviour, FollowPlan, JobPlan, QueuePlan } from "./plan.ts";
import type { Ending, RunRecord } from "./run_record.ts";
import type { Fail } from "./violation.ts";

/** A job's body: its index in the plan. */
export interface SimBody {
  readonly job: number;
  /** For a follow-up: the attempt that enqueued it, and its place there. */
  readonly of?: string;
  /** For a job with a unique id: which of the producer's calls this is. */
  readonly nth?: number;
  readonly child?: number | "last";
}

/** The parts of the world that handlers need. */
export interface HandlerWorld {
  /** Returns the plan of a job. A job with an unknown number ends at once. */
  planOf(body: SimBody): Pick<JobPlan, "does" | "looks" | "follows" | "pausesMs">;
  /** Returns how often a job was started before, on all machines. */
  startsBefore(job: Job): number;
  /** Returns the name of a plan's queue. */
  queueName(index: number): string;
  /** Called if the job kills its machine. */
  kill(machine: Machine, job: Job): void;
  readonly trace: (line: () => string) => void;
  /** True if the world has no faults. */
  readonly isCalm: boolean;
  readonly fail: Fail;
  /** Resolves when the faults have ended. */
  readonly calm: Promise<void>;
}

/** One job of a handler's run. */
interface Part {
  readonly job: Job<SimBody>;
  readonly record: RunRecord | undefined;
  readonly does: Behaviour;
  /** How often it was started before. */
  readonly before: number;
  readonly looks: boolean;
  readonly follows: FollowPlan | undefined;
  readonly pausesMs: number | undefined;
}

/** Returns a name that a job keeps. Its id may be used again when it is cancelled. */
export function nameOf({ queue, id, enqueuedAt }: Job): string {
  return `${queue} ${id} ${enqueuedAt}`;
}

/** A new promise each time. A shared one would keep all its listeners in memory. */
const never = () => new Promise<never>(() => {});

/** Returns the queue of a plan with its handler on one machine. */
export function simulatedHandler(
  plan: QueuePlan,
  dedupeWindowMs: number,
  world: HandlerWorld,
  machine: Machine,
  watch: LoopWatch,
): QueueHandler {
  const definition = queue<SimBody>(plan.name, { dedupeWindow: dedupeWindowMs });
  const [least, most] = plan.pollMs;
  const options = {
    concurrency: plan.concurrency,
    ...(plan.prefetch === undefined ? {} : { prefetch: plan.prefetch }),
    maxAttempts: plan.maxAttempts,
    backoff: { base: plan.backoffMs, max: plan.backoffMs * 4 },
    lease: plan.leaseMs,
    requestTimeoutMs: plan.requestTimeoutMs,
    settleWithinMs: plan.settleWithinMs,
    pollMs: { min: least, max: most },
    safetyPollMs: plan.safetyPollMs,
    ...(plan.claimAhead ? {} : { claimAhead: false }),
    ...(plan.timeoutMs === undefined ? {} : { timeout: plan.timeoutMs }),
    ...(plan.keepDone ? { keepDone: {} } : {}),
    ...(plan.maxDead === undefined ? {} : { keepDead: { most: plan.maxDead } }),
    ...(plan.rules ? { limits: limitsOf(plan.rules), keyOptional: true } : {}),
  };
  const handle = (jobs: readonly Job<SimBody>[]) => run(jobs, plan, world, machine, watch);
  return plan.batchSize === 1
    ? definition.handle((job) => handle([job]), options)
    : definition.handleBatch(handle, { ...options, batchSize: plan.batchSize });
}

/** Returns the option `limits` that gives a queue these rules. */
function limitsOf({ rate, perKey, ...rules }: QueueRules) {
  const rateOf = (given: Rate | undefined) => given && { rate: { jobs: given.jobs, per: given.perMs } };
  return { ...rules, ...rateOf(rate), ...(perKey && { perKey: { ...perKey, ...rateOf(perKey.rate) } }) };
}

/** Returns the definition with a `context` for the queues whose plans have a clean-up. */
export function withCleanUps(
  definition: WorkerDefinition,
  plans: readonly QueuePlan[],
  machine: Machine,
): WorkerDefinition {
  const queues = definition.queues.map(({ handler, options }, index) => {
    const ms = plans[index]?.cleanUpMs;
    if (ms === undefined) return { handler, options };
    const createContext = () => ({ [Symbol.asyncDispose]: () => sleep(machine, ms) });
    return { handler, options: { ...options, createContext } };
  });
  return { ...definition, queues };
}

function run(
  jobs: readonly Job<SimBody>[],
  plan: QueuePlan,
  world: HandlerWorld,
  machine: Machine,
  watch: LoopWatch,
): unknown {
  // When a machine dies, JavaScript still runs the rest of the turn, which must have no effect.
  if (!machine.alive) return never();
  const started = watch.started(plan.name, jobs);
  const parts = jobs.map((job): Part => {
    const { does, looks, follows, pausesMs } = world.planOf(job.body);
    const record = watch.record(plan.name, job);
    if (looks) record?.look();
    const before = world.startsBefore(job);
    const isFree = does.kind === "retries" && does.free === true;
    if (world.isCalm && !isFree && (job.suspect || job.attempt !== before + 1)) {
      const how = `attempt ${job.attempt}${job.suspect ? ", a suspect" : ""}`;
      world.fail("notCalm", `job ${job.id} starts for the ${before + 1}th time as ${how}`);
    }
    return { job, record, does, before, looks, follows, pausesMs: before === 0 ? pausesMs : undefined };
  });
  const names = jobs.map((job) => `${job.id}/${job.attempt}`).join(" ");
  world.trace(() => `${machine.label} starts ${names}: ${parts.map(({ does }) => JSON.stringify(does))}`);
  const ended = (thrown: unknown) => {
    world.trace(() => `${machine.label} ends ${names}${thrown === undefined ? "" : `: ${thrown}`}`);
    watch.finished(plan.name, started);
    for (const part of parts) part.record?.end(endingOf(part, thrown));
  };
  let result: unknown;
  try {
    result = perform(parts, world, machine);
  } catch (error) {
    ended(error);
    throw error;
  }
  const value = plan.keepDone ? resultOf(jobs) : undefined;
  if (!(result instanceof Promise)) {
    ended(undefined);
    return value;
  }
  return result.then(
    () => {
      if (!machine.alive) return never();
      ended(undefined);
      return value;
    },
    (error: unknown) => {
      if (!machine.alive) return never();
      ended(error);
      throw error;
    },
  );
}

/** Returns what a handler returns if results are kept. */
export function resultOf(jobs: readonly { readonly id: string }[]): unknown {
  return { done: jobs.map(({ id }) => id) };
}

/** Returns how a job ended. Its own decision counts more than the handler's result. */
function endingOf(part: Part, thrown: unknown): Ending {
  const { does, before } = part;
  if (does.kind === "deadLetters" && said.has(part.job)) return "dead";
  if (does.kind === "retries" && before < does.times && said.has(part.job))
    return does.free ? "free" : "retry";
  if (thrown === undefined) return "returned";
  if (thrown instanceof JobCancelledError) return "cancelled";
  return thrown instanceof PermanentError ? "permanent" : "threw";
}

/** Jobs that called `retry` or `deadLetter`. */
const said = new WeakSet<Job>();

/** Does what the plans of the jobs say. Returns no promise if none of them needs time. */
function perform(parts: readonly Part[], world: HandlerWorld, machine: Machine): unknown {
  for (const { does } of parts) if (does.kind === "computes" && !does.afterMs) machine.compute(does.ms);
  const follows = parts.filter((part) => part.follows !== undefined).map((part) => follow(part, world));
  const works = parts.map((part) => waitOf(part, world, machine)).filter((wait) => wait !== undefined);
  const pauses = parts
    .filter(({ pausesMs }) => pausesMs !== undefined)
    .map(({ job, pausesMs }) => job.pauseQueue({ for: pausesMs as number }));
  const waits = [...follows, ...works, ...pauses];
  if (waits.length === 0) return finish(parts, world, machine);
  return Promise.all(waits).then(() => (machine.alive ? finish(parts, world, machine) : never()));
}

function finish(parts: readonly Part[], world: HandlerWorld, machine: Machine): unknown {
  let thrown: Error | undefined;
  for (const { job, does, before } of parts) {
    switch (does.kind) {
      case "kills":
        if (before < does.times) {
          world.kill(machine, job);
          return never();
        }
        break;
      case "throws":
        if (does.permanent) thrown ??= new PermanentError("this job never will");
        else if (before < does.times) thrown ??= new Error("not this time");
        break;
      case "retries":
        if (before < does.times) {
          job.retry({
            ...(does.delayMs === undefined ? {} : { delay: does.delayMs }),
            ...(does.free ? { free: true } : {}),
          });
          said.add(job);
        }
        break;
      case "deadLetters":
        job.deadLetter("as planned");
        said.add(job);
        break;
    }
  }
  if (thrown !== undefined) throw thrown;
  return undefined;
}

function waitOf(part: Part, world: HandlerWorld, machine: Machine): Promise<unknown> | undefined {
  const { does, before } = part;
  switch (does.kind) {
    case "instant":
      return undefined;
    case "computes":
      return does.afterMs ? sleep(machine, does.afterMs).then(() => machine.compute(does.ms)) : undefined;
    case "works":
      return does.heeds ? sleepHeeding(machine, does.ms, part) : sleep(machine, does.ms);
    case "hangs":
      if (before >= does.times) return undefined;
      return Promise.race([sleepHeeding(machine, Number.POSITIVE_INFINITY, part), world.calm]);
    case "saves":
      return saves(part, does, machine);
    case "fetches": {
      const { ofCall = 0 } = part.record?.batch[0] === part.job ? does : {};
      return fetches(part, does.requests + ofCall, does.ms, machine);
    }
    default:
      return does.ms > 0 ? sleep(machine, does.ms) : undefined;
  }
}

/** Enqueues the follow-ups of a job. If the attempt fails later, they must never exist. */
async function follow({ job, follows }: Part, world: HandlerWorld): Promise<void> {
  const { does, whenDone, queue: index } = follows as FollowPlan;
  const of = `${job.leaseId} ${job.id}`;
  const body = (child: number | "last"): SimBody => ({ job: job.body.job, of, child });
  const last =
    whenDone === undefined
      ? {}
      : { whenDone: jobFor(queue<SimBody>(world.queueName(whenDone)), body("last")) };
  const jobs = does.map((_, child) => ({ body: body(child) }));
  await job.enqueueMany(queue<SimBody>(world.queueName(index)), jobs, last);
}

async function saves(
  { job, before }: Part,
  does: Behaviour & { readonly kind: "saves" },
  machine: Machine,
): Promise<void> {
  for (let save = 0; save < does.saves; save += 1) {
    if (before < does.times && save * 2 >= does.saves) throw new Error("between two saves");
    if (save % 2 === 0) job.progress(save);
    else job.write(`part ${save}`);
    if (save % 3 === 0) job.note(`note ${save}`);
    // Saves at once, as a run does. Most jobs would otherwise end before their first save is due.
    (job as ActiveJob).save(0, false);
    await sleep(machine, does.ms);
    if (!machine.alive) return never();
  }
}

async function fetches({ job, record }: Part, requests: number, ms: number, machine: Machine): Promise<void> {
  for (let made = 0; made < requests; made += 1) {
    if (record !== undefined) record.fetches += 1;
    await job.fetch("https://receiver.example/");
  }
  await sleep(machine, ms);
}

function sleep(machine: Machine, ms: number): Promise<void> {
  return new Promise((resolve) => {
    machine.setTimer(ms, resolve);
  });
}

/** Sleeps. Rejects with the signal's reason when it is aborted. */
function sleepHeeding(machine: Machine, ms: number, part: Part): Promise<void> {
  return new Promise((resolve, reject) => {
    const signal = part.record?.look() ?? part.job.signal;
    const stop = () => reject(signal.reason);
    if (signal.aborted) return stop();
    signal.addEventListener("abort", stop);
    if (ms !== Number.POSITIVE_INFINITY) machine.setTimer(ms, resolve);
  });
}
