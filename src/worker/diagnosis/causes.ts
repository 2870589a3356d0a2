/**
 * Finds out why a queue's jobs do not run, and names the cure. The rules are in order of precedence. Pure.
 *
 * @module
 */

import type { QueueRules, QueueSizes } from "../../broker.ts";
import type { WorkerDefinition } from "../../define/worker.ts";
import type { DrainEnd } from "../../job/running/job_budget.ts";
import { counted } from "../../util/counted.ts";
import { exactDuration, timeSpan } from "../../util/duration_text.ts";
import { type LastDrain, NOTE_EVERY_MS } from "../drain/last_drain.ts";
import { objectsOption } from "../drain/objects_option.ts";
import { lastDrainWords } from "../drain/report_words.ts";
import { LATE_MS, type QueueReading, undrainedFor } from "../history/activity.ts";

/** With one of these causes, the app can run no job. */
export const FAULTS = ["options-refused", "worker-stopped", "broker-failed", "drain-failed"] as const;
export const CAUSES = [
  ...FAULTS,
  "full",
  "paused",
  "no-handler",
  "not-drained",
  "long-job",
  "budget",
  "limits",
  "behind",
] as const;

export interface QueueDiagnosis {
  readonly cause: (typeof CAUSES)[number];
  /** The cause in sentences, for people. */
  readonly message: string;
  readonly fix: string;
}

export interface QueueFacts extends QueueReading {
  readonly name: string;
  /** @internal */
  readonly runsIn?: WorkerDefinition["runsIn"];
  /** @internal The number of the queue's own objects, if it has any. */
  readonly objects?: number | undefined;
  /** The handler's slots in one worker. 0 if the app has no handler, and undefined if the app is unknown. */
  readonly concurrency: number | undefined;
  /** Why the broker refuses the queue's options. */
  readonly refusal: string | undefined;
  /** Why the worker beside the app has ended. */
  readonly workerError: string | undefined;
  /** @internal The error with which that worker's requests for the queue keep failing. */
  readonly brokerError?: string | undefined;
  readonly lastDrain: LastDrain | undefined;
  /** @internal True if the app's host cannot run a worker. */
  readonly isForDrains?: boolean;
  /** Set if this queue's jobs used up that drain's time: how many of their handlers outlasted it. */
  readonly abandoned: number | undefined;
  /** The latest `lastAt` of all queues of that drain. */
  readonly anyLastAt: number;
}

/** A failing cron renews its note within this time, in milliseconds. */
const FAILING_MS: number = 3 * NOTE_EVERY_MS;
/** A wait for connections counts until the queue has worked this long without another, in milliseconds. */
const CONNECTION_WAIT_MS = 120_000;
const CONNECTIONS_PER_OBJECT = 5;

/** The advice for any error of a broker. An adapter that knows the cause puts its cure into the error. */
export const BROKER_FIX =
  "Remove the cause that the error names. If it names none, check that the broker is reachable and has free disk space, and read its log";
const START_WORKER =
  "Start a worker, or read the log of the one that should be running. If you use a cron instead, check that it runs";
const START_ONE =
  "Start a worker, or check that the cron runs and drains this queue. If it throws, its log has the error";
const ADD_HANDLER =
  "Start the worker that has one, or add the queue to queues in createJobs. If it is another app's, leave it";
const OUTWAIT = "Wait. If your app keeps pausing it for a service's quota, raise that quota or enqueue less";
const BIND_DRAINS =
  "export a class that extends jobs.QueueObject. In wrangler's settings, bind it as EDDY_DRAINS, list it in a " +
  "migration's new_sqlite_classes, and keep the cron";
const ON_WORKERS = `On Cloudflare's paid plan, pass plan: "paid" to createJobs. On its free plan, ${BIND_DRAINS}`;
const BUDGET_FIXES: Readonly<Partial<Record<DrainEnd, string>>> = {
  requests: `If you have set budget.maxRequests, raise it. ${ON_WORKERS}`,
  jobs: `If you have set budget.maxJobs, raise it. ${ON_WORKERS}`,
  time: "Raise budget.maxTime if you have set it, or the handler's concurrency and any limits. Or start drains more often",
};

/** Returns undefined if nothing is wrong. */
export function diagnose(facts: QueueFacts, now: number): QueueDiagnosis | undefined {
  const { sizes, lastAt, jobOverdueMs, leaseOverdueMs = 0 } = facts;
  const undrainedMs = sizes && lastAt !== undefined ? undrainedFor(sizes, facts, lastAt, now) : undefined;
  // A queue without a handler may be another app's. It matters here only if nothing takes its jobs.
  const hasHandler = facts.concurrency !== 0;
  const fault = hasHandler ? faultOf(facts, undrainedMs, now) : undefined;
  if (fault !== undefined || sizes === null) return fault;
  if (facts.full) return { cause: "full", ...facts.full };
  const jobMs = sizes.oldestAt === undefined ? 0 : (jobOverdueMs ?? now - sizes.oldestAt);
  const lateMs = Math.max(jobMs, leaseOverdueMs);
  if (lateMs < LATE_MS && undrainedMs === undefined) return undefined;
  const isNeglected = lastAt === undefined ? sizes.held === 0 && !sizes.paused : undrainedMs !== undefined;
  if (!hasHandler && !isNeglected) return undefined;
  const other = leaseOverdueMs < LATE_MS ? "A schedule is due" : "A running job's lease has expired";
  const work = sizes.ready === 0 ? other : `${counted(sizes.ready, "job")} ready`;
  const delay =
    undrainedMs === undefined ? `${timeSpan(lateMs)} behind` : `not drained for ${timeSpan(undrainedMs)}`;
  const [cause, why, fix] = whyLate(facts, sizes, undrainedMs !== undefined, now);
  return { cause, message: `${work}, ${delay}. ${why}`, fix };
}

function faultOf(
  { refusal, workerError, brokerError, full, lastDrain, lastAt = 0, anyLastAt }: QueueFacts,
  undrainedMs: number | undefined,
  now: number,
): QueueDiagnosis | undefined {
  if (refusal !== undefined) {
    const message = `Workers and drains cannot start. ${refusal}`;
    return { cause: "options-refused", message, fix: "Change that, and deploy again" };
  }
  if (workerError !== undefined) {
    const message = `The worker has stopped. ${workerError}`;
    return {
      cause: "worker-stopped",
      message,
      fix: "Remove that cause if it remains, and restart the process",
    };
  }
  // A broker that reports what is full has the better advice.
  if (brokerError !== undefined && !full) return brokerFailure(brokerError);
  // A later job of this queue ends the alarm. Unless work is late, the alarm also expires, and a later job of
  // any of the drain's queues ends it.
  const countsFrom = undrainedMs === undefined ? Math.max(anyLastAt, now - FAILING_MS) : lastAt;
  if (lastDrain?.error === undefined || lastDrain.at < countsFrom) return undefined;
  const fix = "Remove that cause, and check that the cron runs";
  return { cause: "drain-failed", message: lastDrainWords(lastDrain, now), fix };
}

/** Returns the diagnosis for a worker's lasting error. */
export function brokerFailure(error: string): QueueDiagnosis {
  // Without the verb, queues that fail for one reason have one message.
  const why = error.replace(/^Cannot [a-z ]+: /, "");
  const message = `The worker is running, but its requests to the broker fail: ${why}`;
  return { cause: "broker-failed", message, fix: BROKER_FIX };
}

type Why = readonly [cause: QueueDiagnosis["cause"], why: string, fix: string];

function whyLate(facts: QueueFacts, sizes: QueueSizes, isUndrained: boolean, now: number): Why {
  const { name, concurrency, lastAt, lastEndAt, connectionWaitAt, lastDrain, abandoned } = facts;
  const { held, paused, pauseEndsInMs, rules } = sizes;
  if (concurrency === 0) return ["no-handler", "This app has no handler for the queue", ADD_HANDLER];
  if (paused && pauseEndsInMs !== undefined)
    return ["paused", `The queue is paused, and resumes by itself in ${timeSpan(pauseEndsInMs)}`, OUTWAIT];
  if (paused) return ["paused", "The queue is paused", `Resume it, for example with \`eddy resume ${name}\``];

  const drained = lastDrain ? lastDrainWords(lastDrain, now) : "No drain has been recorded for this queue";
  const report = lastDrain && now - lastDrain.at < LATE_MS + NOTE_EVERY_MS ? lastDrain.report : undefined;
  const isStuck = held > 0 && !isUndrained && lastEndAt !== undefined && now - lastEndAt >= LATE_MS;
  if (isStuck || (report?.stopped === "time" && abandoned)) {
    const why = isStuck
      ? "A handler is running, but no job has ended lately"
      : "A handler outlasted the last drain";
    const fix =
      "If it hangs, set the handler's timeout and deploy. If it is rightly long, raise its concurrency";
    return ["long-job", why, isStuck ? fix : `${fix} and any budget.maxTime`];
  }
  const budgetFix = report && BUDGET_FIXES[report.stopped];
  const hasWaited = connectionWaitAt && lastAt && lastAt - connectionWaitAt < CONNECTION_WAIT_MS;
  // A cron that waits for connections also uses up its time.
  if (hasWaited && !isUndrained && (budgetFix === undefined || report?.stopped === "time")) {
    const why =
      "Slots are free, but the jobs wait for connections. On Workers, a drain's handlers share five";
    return ["behind", why, connectionFix(facts)];
  }
  const limit = !isUndrained || report?.stopped === "limits" ? limitOf(sizes, concurrency) : undefined;
  const wereOthersSlow = report?.stopped === "time" && abandoned === undefined;
  if (limit !== undefined && (budgetFix === undefined || wereOthersSlow)) return ["limits", ...limit];
  if (budgetFix !== undefined)
    return ["budget", drained, isUndrained ? `${budgetFix}. Also check that the cron still runs` : budgetFix];
  if (isUndrained || held === 0)
    return lastDrain || facts.isForDrains
      ? ["not-drained", drained, START_ONE]
      : ["not-drained", "No worker takes jobs from this queue", START_WORKER];
  const limits = rules === undefined ? "" : " and its limits";
  if (facts.objects && concurrency)
    return ["behind", "The queue's objects are busy", doublingFix(name, concurrency, facts.objects, limits)];
  return ["behind", "The workers are busy", `Add workers, or raise the handler's concurrency${limits}`];
}

/** More slots alone would bring no connections, and more objects alone no slots. */
function doublingFix(name: string, concurrency: number, objects: number, limits = ""): string {
  const example = `\`concurrency: ${2 * concurrency}\` and \`${objectsOption(name, 2 * objects)}\``;
  return `Raise the handler's concurrency${limits}, together with objects in createJobs. For example, use ${example}`;
}

function connectionFix({ name, concurrency, runsIn, objects = 0 }: QueueFacts): string {
  if (objects > 0 && objects === concurrency) return doublingFix(name, concurrency, objects);
  const line = objectsOption(
    name,
    concurrency ? neededObjects(concurrency, objects) : "<a fifth of its concurrency>",
  );
  if (runsIn === "EDDY_QUEUE")
    return `With EDDY_QUEUE, a queue has one object, so spread the jobs over more queues. Or move them to Redis or NATS, bind EDDY_DRAINS, and pass \`${line}\` to createJobs`;
  const fix = `Pass \`${line}\` to createJobs. Use more objects if a job makes several requests at once`;
  return runsIn ? fix : `${fix}. If EDDY_DRAINS is not bound yet, ${BIND_DRAINS}`;
}

/** If each slot has a connection already, the jobs make several requests at once. An object needs a slot. */
function neededObjects(concurrency: number, objects: number): number {
  const forSlots = Math.ceil(concurrency / CONNECTIONS_PER_OBJECT);
  return objects < forSlots ? forSlots : Math.min(concurrency, 2 * objects);
}

/** Returns the limit that keeps the jobs back, with its cure. A rate does so if slots stay free. */
function limitOf(
  { ready, held, waiting, rules = {} }: QueueSizes,
  concurrency: number | undefined,
): readonly [why: string, fix: string] | undefined {
  if (waiting === ready) {
    const fix = "Raise limits.perKey, or resume a paused key. An ordered key also waits for its retries";
    return ["They wait for other jobs of their keys", fix];
  }
  if (held >= (rules.running ?? Infinity))
    return [`The queue's limit of ${counted(held, "running job")} is reached`, "Raise limits.running"];
  if (rules.rate !== undefined && held < (concurrency || 1))
    return ["The queue's rate keeps them back", `Raise limits.rate, which is ${rateWords(rules.rate)}`];
  return undefined;
}

function rateWords({ jobs, perMs }: NonNullable<QueueRules["rate"]>): string {
  return `{ jobs: ${jobs}, per: "${exactDuration(perMs)}" }`;
}
