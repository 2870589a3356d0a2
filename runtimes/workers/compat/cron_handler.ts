/**
 * The entry points of a Worker without the HTTP app, as earlier releases taught them: `scheduled` drains the
 * queues, and the Worker's own code enqueues.
 *
 * @module
 */

import { Producer } from "../../../src/compat/producer.ts";
import { type BudgetOptions, type DrainReport, hostedDrain } from "../../../src/worker/drain/drain.ts";
import type { EventListener } from "../../../src/worker/events.ts";
import { definitionOf } from "../definition.ts";
import { type InvocationOptions, Invocations } from "../invocations.ts";
import type { InvocationContext, ScheduledEvent } from "../types.ts";

export interface WorkersDrainOptions {
  /** The queues that a cron drains. Default: all of the worker's. */
  readonly queues?: readonly string[];
  /** The budget of a cron's drain. Default: what the plan allows. */
  readonly budget?: BudgetOptions;
}

export interface CronHandlerOptions<Env> extends InvocationOptions<Env> {
  /** How `scheduled` drains. `false` turns it off, for example if a consumer object does the work. */
  readonly drain?: WorkersDrainOptions | false;
  /** Receives the worker's events during a cron's drain. */
  readonly on?: EventListener;
  /** Called with the report of each cron's drain. With it, drains also count the jobs that are left. */
  readonly onReport?: (report: DrainReport, env: Env) => void;
}

/** The default export of a Worker without the HTTP app. */
export interface CronHandler<Env> {
  scheduled(event: ScheduledEvent, env: Env, ctx: InvocationContext): Promise<void>;
  /**
   * Calls `work` with a producer and returns its result. Enqueue all jobs of an invocation in one call,
   * because each call opens a connection and pokes the consumer object.
   */
  produce<T>(env: Env, ctx: InvocationContext, work: (producer: Producer) => Promise<T>): Promise<T>;
}

/**
 * Creates the entry points of a Worker. Does no I/O.
 *
 * @deprecated Use `jobs.scheduled`.
 */
export function createCronHandler<Env>(options: CronHandlerOptions<Env>): CronHandler<Env> {
  const invocations = new Invocations(options);
  const { log } = invocations;

  return Object.freeze<CronHandler<Env>>({
    async scheduled(event, env, ctx) {
      const platform = invocations.platform(ctx, "cron");
      await invocations.pokeConsumer(env);
      // A drain adds them itself.
      if (options.drain === false) return await invocations.addSchedules(env, platform);
      const { queues, budget } = options.drain ?? {};
      const report = await invocations.withBroker(env, platform, (broker) =>
        hostedDrain(
          definitionOf(options.definition, env),
          { broker, platform, queues, budget, log, on: options.on },
          { countsLeft: options.onReport !== undefined },
        ),
      );
      log("info", "Drained", { cron: event.cron, ...report });
      options.onReport?.(report, env);
    },

    async produce(env, ctx, work) {
      const platform = invocations.platform(ctx, "request");
      return await invocations.withBroker(env, platform, async (broker) => {
        try {
          return await work(new Producer({ broker, platform }));
        } finally {
          // Work that failed may have enqueued some jobs before.
          platform.keepAlive(invocations.pokeConsumer(env));
          platform.keepAlive(invocations.addSchedules(env, platform));
        }
      });
    },
  });
}
