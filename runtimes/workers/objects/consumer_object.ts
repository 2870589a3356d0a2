/**
 * A consumer in a Durable Object, for queues on a server (Redis, Postgres, NATS). It works almost
 * continuously, while a cron runs once a minute at best.
 *
 * The object's alarm starts a drain, and the drain sets the next alarm. While there is work, the next drain
 * follows at once, with the budget of a new event. An idle queue is polled at growing intervals, and the
 * object sleeps in between, which costs nothing.
 *
 * The first enqueue by the Worker, or its first cron, starts the consumer. It then continues until `stop`,
 * even if the broker fails or the object is restarted, because the next alarm is set before a drain begins.
 *
 * @module
 */

import { DurableObject } from "cloudflare:workers";
import type { Broker } from "../../../src/broker.ts";
import { noError } from "../../../src/errors.ts";
import type { LogSink } from "../../../src/log.ts";
import type { Platform, PlatformLimits } from "../../../src/platform.ts";
import { type BudgetOptions, type DrainReport, hostedDrain } from "../../../src/worker/drain/drain.ts";
import { LONGEST_LINGER_MS } from "../../../src/worker/drain/lingering.ts";
import { checkedBudget } from "../../../src/worker/drain/options.ts";
import type { EventListener } from "../../../src/worker/events.ts";
import { consoleLog } from "../../platform/workers/console_log.ts";
import type { WorkersPlan } from "../../platform/workers/limits.ts";
import { workersPlatform } from "../../platform/workers.ts";
import { type DefinitionSource, definitionOf } from "../definition.ts";
import type { ObjectContext, ObjectInstance } from "../types.ts";
import { BACKSTOP_MS, ObjectAlarm } from "./alarm.ts";
import { type GapOptions, type Gaps, gapAfter, goesOn, growingGaps } from "./gaps.ts";
import { SchedulesOnce } from "./schedules_once.ts";

export interface ConsumerObjectOptions<Env> {
  readonly definition: DefinitionSource<Env>;
  /** Connects to the broker for one drain, which closes the connection. */
  readonly broker: (env: Env, platform: Platform) => Broker | Promise<Broker>;
  /** The queues to drain. Default: all of the worker's. */
  readonly queues?: readonly string[];
  /** The account's plan. Default `"free"`. */
  readonly plan?: WorkersPlan;
  /** Replaces some limits of an event. */
  readonly limits?: Partial<PlatformLimits>;
  /** The budget of one drain. Default: what the plan allows. */
  readonly budget?: BudgetOptions;
  /**
   * The pauses between two polls of an idle queue, in milliseconds. Default: from 250 to 5,000, and to 30,000
   * on Redis, where each poll is billed. `poke` ends a pause.
   */
  readonly idleMs?: GapOptions;
  /** Receives log lines. Default: prints JSON to the console. */
  readonly log?: LogSink;
  /** Receives the worker's events. */
  readonly on?: EventListener;
}

/** The state of a consumer. */
export interface ConsumerStatus {
  /** True if it was started and not stopped. */
  readonly on: boolean;
  /** True if a drain is in flight. */
  readonly draining: boolean;
  /** The report of the last drain since the object was restarted. */
  readonly lastReport: DrainReport | null;
  /** The error of the last drain, if it failed. */
  readonly lastError: string | null;
}

/** The stub of a consumer object. */
export interface ConsumerObjectStub {
  /**
   * Starts to consume, also after a `stop`. Does nothing if it consumes already. Survives restarts of the
   * object.
   */
  start(): Promise<void>;
  /** Stops consuming until `start` is called. Running jobs get their grace period and are settled. */
  stop(): Promise<void>;
  /** Call when there is new work. Starts to consume, or polls at once. Does nothing after a `stop`. */
  poke(): Promise<void>;
  status(): Promise<ConsumerStatus>;
}

/** The class of a consumer object. */
export type ConsumerObjectClass<Env> = new (
  ctx: ObjectContext,
  env: Env,
) => ConsumerObjectStub & ObjectInstance;

/**
 * The storage key of the consumer's state: `true`, `false` after a `stop`, and absent before the first start.
 */
const ON = "eddy:on";
const FAILURE_GAPS: GapOptions = { min: 1_000, max: 60_000 };
/** The longest pause on a broker with `survey`. It keeps an idle consumer below ten commands a minute. */
const BILLED_GAP_MS = 30_000;

/**
 * Returns the class of a consumer object. Export it from the Worker and name it in `new_sqlite_classes`.
 *
 * @example
 * ```ts
 * export class EddyConsumer extends consumerObject<Env>({
 *   definition: worker,
 *   broker: (env) => new RedisBroker({ url: env.REDIS_URL, token: env.REDIS_TOKEN }),
 * }) {}
 * ```
 */
export function consumerObject<Env>(options: ConsumerObjectOptions<Env>): ConsumerObjectClass<Env> {
  return class extends DurableObject<Env> {
    readonly #storage: ObjectContext["storage"];
    readonly #platform: Platform;
    readonly #alarm: ObjectAlarm;
    #idle: Gaps;
    #hasConnected = false;
    readonly #failing: Gaps;
    readonly #log: LogSink;
    readonly #once = new SchedulesOnce();
    #stopping = new AbortController();
    #draining: Promise<number> | undefined;
    #poked = false;
    /** Makes the running drain poll its queues. */
    #wake: (() => void) | undefined;
    #lastReport: DrainReport | null = null;
    #lastError: string | null = null;

    constructor(ctx: ObjectContext, env: Env) {
      super(ctx, env);
      const { plan, limits } = options;
      this.#storage = ctx.storage;
      this.#log = options.log ?? consoleLog;
      this.#platform = workersPlatform({ ctx, plan, trigger: "alarm", limits });
      this.#idle = growingGaps(options.idleMs ?? {});
      this.#failing = growingGaps(FAILURE_GAPS);
      this.#alarm = new ObjectAlarm(ctx.storage, (error) =>
        this.#log("error", "Could not set the alarm", { error: textOf(error) }),
      );
    }

    async start(): Promise<void> {
      if (this.#stopping.signal.aborted) this.#stopping = new AbortController();
      if ((await this.#storage.get(ON)) !== true) await this.#storage.put(ON, true);
      // An alarm that is set stays: an idle queue may be in a long pause. This call is for one that got lost.
      if (this.#draining === undefined && (await this.#storage.getAlarm()) === null) {
        this.#alarm.set(Date.now());
      }
    }

    async stop(): Promise<void> {
      await this.#storage.put(ON, false);
      this.#stopping.abort();
      await this.#draining?.catch(() => {});
      await this.#storage.deleteAlarm();
      this.#alarm.fired();
    }

    async poke(): Promise<void> {
      const on = await this.#storage.get(ON);
      if (on === false) return;
      if (on !== true) await this.#storage.put(ON, true);
      this.#poked = true;
      this.#wake?.();
      if (this.#draining === undefined) this.#alarm.setBy(Date.now());
    }

    async status(): Promise<ConsumerStatus> {
      return {
        on: (await this.#storage.get(ON)) === true,
        draining: this.#draining !== undefined,
        lastReport: this.#lastReport,
        lastError: this.#lastError,
      };
    }

    async alarm(): Promise<void> {
      this.#alarm.fired();
      if ((await this.#storage.get(ON)) !== true || this.#draining !== undefined) return;
      this.#alarm.set(Date.now() + BACKSTOP_MS);
      this.#draining = this.#drain();
      const nextInMs = await this.#draining;
      this.#draining = undefined;
      if (this.#stopping.signal.aborted) return;
      this.#alarm.set(Date.now() + nextInMs);
    }

    /** Drains once. Returns the pause before the next drain, in milliseconds. Never rejects. */
    async #drain(): Promise<number> {
      const { queues, on } = options;
      this.#poked = false;
      try {
        // The alarm waits for later jobs, and the object sleeps meanwhile.
        const budget = { maxWaitMs: 0, ...checkedBudget(options.budget) };
        const definition = definitionOf(options.definition, this.env);
        const broker = await options.broker(this.env, this.#platform);
        if (!this.#hasConnected) this.#adaptTo(broker);
        try {
          const deps = { broker, platform: this.#platform, queues, budget, log: this.#log, on };
          const { signal } = this.#stopping;
          const onStart = (wake: () => void): void => {
            this.#wake = wake;
          };
          this.#lastReport = await hostedDrain(
            this.#once.of(definition),
            { ...deps, signal },
            { onStart, lingerMs: LONGEST_LINGER_MS },
          );
        } finally {
          await broker.close();
        }
        this.#lastError = null;
        this.#failing.begin();
        return this.#gapAfter(this.#lastReport);
      } catch (error) {
        this.#lastError = textOf(error);
        const gapMs = this.#failing.next(this.#platform.random());
        this.#log("error", "Could not drain the queues", { error: this.#lastError, retryInMs: gapMs });
        return gapMs;
      }
    }

    #adaptTo(broker: Broker): void {
      this.#hasConnected = true;
      if (broker.survey === undefined) return;
      this.#idle = growingGaps(options.idleMs ?? {}, BILLED_GAP_MS);
      // The runtime evicts an object during a long pause. That is no reason for short ones.
      this.#idle.end();
    }

    #gapAfter(report: DrainReport): number {
      if (report.jobs > 0) this.#idle.begin();
      // Many empty queues use up a budget too.
      if (goesOn(report) && report.jobs + report.acked + report.dead + report.released > 0) return 0;
      return this.#poked ? 0 : gapAfter(report, this.#idle.next(this.#platform.random()));
    }
  };
}

function textOf(error: unknown): string {
  return error instanceof Error ? error.message : noError(error);
}
