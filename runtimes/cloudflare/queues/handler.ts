/**
 * The `queue` entry point of a Worker: runs the jobs that Cloudflare Queues delivers.
 *
 * @module
 */
import { assertBrokerCan } from "../../../src/define/options.ts";
import type { WorkerDefinition } from "../../../src/define/worker.ts";
import { describeThrown, NotSupportedError } from "../../../src/errors.ts";
import { retriesWithin } from "../../../src/job/running/sparse_retries.ts";
import type { LogSink } from "../../../src/log.ts";
import type { PlatformLimits } from "../../../src/platform.ts";
import { invalid, validateValue, whole } from "../../../src/util/validate.ts";
import { hostedDrain } from "../../../src/worker/drain/drain.ts";
import type { EventListener } from "../../../src/worker/events.ts";
import { consoleLog, harmless } from "../../platform/cloudflare/console_log.ts";
import type { WorkersPlan } from "../../platform/cloudflare/limits.ts";
import { workersPlatform } from "../../platform/cloudflare.ts";
import { type DefinitionSource, definitionOf } from "../definition.ts";
import type { InvocationContext, MessageBatch, QueueBinding } from "../types.ts";
import { LONGEST_DELAY_S } from "./broker.ts";
import { BATCH_BROKER, batchLimits, copyOfMessage, type DeadLetterPlace, PushedJobs } from "./pushed_jobs.ts";
import { RETENTION_FIELDS, Retention, type RetentionOptions } from "./retention.ts";

export interface QueueHandlerOptions<Env> extends Pick<RetentionOptions, "retentionMs"> {
  readonly definition: DefinitionSource;
  /** The account's plan. Default `"free"`. */
  readonly plan?: WorkersPlan;
  /** Replaces some limits of an invocation. */
  readonly limits?: Partial<PlatformLimits>;
  /** Receives log lines, unless the definition has a `log`. Default: prints JSON to the console. */
  readonly log?: LogSink;
  /**
   * The consumer's `max_retries` in the Worker's settings. Default 3, as at Cloudflare. A job has one attempt
   * more, or `maxAttempts` of its handler if that is less.
   */
  readonly maxRetries?: number;
  /**
   * Returns the binding of the queue for dead letters. `"dead_letter_queue"` says that the consumer has that
   * setting. Cloudflare then moves a failed job there, after it has delivered it `max_retries` times again.
   *
   * @param queue The name of the job's queue in the definition.
   */
  readonly deadLetters: "dead_letter_queue" | ((env: Env, queue: string) => DeadLetterPlace);
  /**
   * Returns the queues whose dead letters outlast the retention period, by their names at Cloudflare: `{
   * "dead-emails": env.DEAD_EMAILS }`. The Worker has to be their consumer.
   */
  readonly keepDeadLetters?: (env: Env) => Readonly<Record<string, QueueBinding>>;
  /**
   * The names of queues that Cloudflare knows by another name than the definition: `{ "emails-staging":
   * "emails" }`.
   */
  readonly queueNames?: Readonly<Record<string, string>>;
  /** Receives the events of the jobs. */
  readonly on?: EventListener;
}

const NO_PLACE =
  "Cloudflare deletes failed jobs that have no place to go. Pass a function that returns a queue's binding, " +
  'or "dead_letter_queue" if the consumer has that setting';

/**
 * Returns the `queue` entry point of a Worker.
 *
 * @example
 * ```ts
 * const queue = createQueueHandler<Env>({ definition: jobs.worker, deadLetters: (env) => env.DEAD });
 * export default { queue };
 * ```
 *
 * @throws {InvalidOptionError} without `deadLetters`, or if the definition needs something that Cloudflare
 * Queues does not have.
 */
export function createQueueHandler<Env>(
  options: QueueHandlerOptions<Env>,
): (batch: MessageBatch, env: Env, ctx: InvocationContext) => Promise<void> {
  const { plan, limits, on, deadLetters, queueNames = {} } = options;
  if (typeof deadLetters !== "function" && deadLetters !== "dead_letter_queue")
    throw invalid("deadLetters", deadLetters, "for a queue handler", NO_PLACE);
  const maxRetries = validateValue("maxRetries", whole(0, 100), options.maxRetries ?? 3);
  const retentionMs = validateValue("retentionMs", RETENTION_FIELDS.retentionMs, options.retentionMs);
  const retention = new Retention({ plan, retentionMs });
  const definition = checkedDefinition(options.definition);
  const log = harmless(definition.log ?? options.log ?? consoleLog);
  const batchMemos = new Map<string, string>();

  return async (batch, env, ctx) => {
    const name = queueNames[batch.queue] ?? batch.queue;
    const queue = definition.queues.find(({ handler }) => handler.queue.name === name);
    const kept = options.keepDeadLetters?.(env) ?? {};
    if (queue === undefined) {
      if (Object.hasOwn(kept, batch.queue))
        return await renewDeadLetters(batch, kept[batch.queue] as QueueBinding, retention, log);
      const why = `the worker has no such queue. Add it, or say which one is meant: queueNames: { "${batch.queue}": "…" }`;
      throw invalid("queue", name, "from Cloudflare Queues", why);
    }
    const retries = retriesWithin(queue.options, maxRetries + 1);
    const place = typeof deadLetters === "function" ? deadLetters(env, name) : deadLetters;
    const areKept = Object.values(kept).some((one) => one === place);
    const jobs = new PushedJobs(batch, { queue, maxRetries, deadLetters: place, areKept, retention, log });
    const worker = { ...definition, queues: [{ ...queue, options: { ...queue.options, ...retries } }] };
    const platform = workersPlatform({ ctx, plan, trigger: "queue", limits });
    // Cloudflare delivers retries in later batches, and has chosen the size of this one.
    const budget = { maxWait: 0, maxJobs: Number.MAX_SAFE_INTEGER };
    // A memo lets a batch handler start with larger calls. For other handlers it could only hold jobs back,
    // and here that costs them an attempt.
    const memos = queue.options.batchSize > 1 ? batchMemos : new Map<string, string>();
    try {
      const deps = { broker: jobs.broker, platform, log, on, budget };
      const { released, stopped } = await hostedDrain(worker, deps, { memos });
      const unfinished = released + jobs.left;
      if (unfinished > 0) {
        const why = `The invocation's ${stopped === "time" ? "time was" : "requests were"} used up`;
        const what = "The rest of the batch is delivered again, which costs an attempt. Lower max_batch_size";
        log("warn", `${why}. ${what}`, { queue: name, jobs: unfinished });
      }
    } finally {
      await jobs.finish();
    }
  };
}

/** @throws {InvalidOptionError} if Cloudflare Queues cannot do what the definition asks for. */
function checkedDefinition(source: DefinitionSource): WorkerDefinition {
  const definition = definitionOf(source);
  const { schedules, queues } = definition;
  if (schedules !== undefined) {
    const why = "Cloudflare Queues has no schedules. Enqueue from a cron of the Worker instead";
    throw invalid("schedules", schedules, "for a queue handler", why);
  }
  for (const queue of queues) {
    const { name } = queue.handler.queue;
    if (queue.handler.workflow !== undefined)
      throw new NotSupportedError(
        `The ${BATCH_BROKER.name} broker does not support workflows, and queue ${name} has one. Use another broker`,
      );
    assertBrokerCan(name, queue.options, batchLimits(queue), BATCH_BROKER);
  }
  return definition;
}

/**
 * Keeps dead letters beyond the retention period: each is replaced by a copy, whose period begins anew. The
 * copy is delivered after half of the period, which leaves the other half for outages.
 */
async function renewDeadLetters(
  { queue, messages }: MessageBatch,
  binding: QueueBinding,
  retention: Retention,
  log: LogSink,
): Promise<void> {
  const delaySeconds = Math.min(Math.floor(retention.ms / 2_000), LONGEST_DELAY_S);
  for (const message of messages) {
    try {
      await binding.sendBatch([{ ...copyOfMessage(message), delaySeconds }]);
      message.ack();
    } catch (error) {
      log("error", `Could not renew a dead letter: ${describeThrown(error)}`, { queue, job: message.id });
      // With this delay, Cloudflare's default of three retries ends before the retention period does.
      message.retry({ delaySeconds: Math.floor(delaySeconds / 4) });
    }
  }
}
