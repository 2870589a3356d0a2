/**
 * `consumerObject`: the drains of `EDDY_DRAINS` in a class of their own, which also polls, and can be
 * stopped.
 *
 * @module
 */

import { DurableObject } from "cloudflare:workers";
import type { Broker } from "../../../src/broker.ts";
import { messageOf } from "../../../src/errors.ts";
import type { LogSink } from "../../../src/log.ts";
import type { Platform, PlatformLimits } from "../../../src/platform.ts";
import type { BudgetOptions, DrainReport } from "../../../src/worker/drain/drain.ts";
import type { EventListener } from "../../../src/worker/events.ts";
import type { WorkersPlan } from "../../platform/workers/limits.ts";
import { type DefinitionSource, definitionOf } from "../definition.ts";
import type { ObjectContext, ObjectInstance } from "../types.ts";
import { BrokerDrains } from "./broker_drains.ts";
import { type GapOptions, type Gaps, growingGaps } from "./shared/poll_gaps.ts";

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
  /** The budget of one drain. Each event renews its requests and jobs. Default: what the plan allows. */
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
/** The longest pause on a broker that bills its commands. An idle consumer sends under ten a minute. */
const BILLED_GAP_MS = 30_000;

/**
 * Returns the class of a consumer object. Export it from the Worker and name it in `new_sqlite_classes`.
 *
 * @deprecated Bind `jobs.QueueObject` as `EDDY_DRAINS`.
 */
export function consumerObject<Env>(options: ConsumerObjectOptions<Env>): ConsumerObjectClass<Env> {
  return class extends DurableObject<Env> {
    readonly #storage: ObjectContext["storage"];
    readonly #drains: BrokerDrains;
    #idle: Gaps = growingGaps(options.idleMs ?? {});
    #hasConnected = false;
    #stopping: Promise<void> | undefined;
    #status: Omit<ConsumerStatus, "on"> = { draining: false, lastReport: null, lastError: null };

    constructor(ctx: ObjectContext, env: Env) {
      super(ctx, env);
      this.#storage = ctx.storage;
      this.#drains = new BrokerDrains(ctx, {
        ...options,
        countsLeft: true,
        definition: () => definitionOf(options.definition, env),
        withBroker: (platform, drain) => this.#withBroker(platform, drain),
        idleMs: ({ jobs }) => {
          if (jobs > 0) this.#idle.begin();
          return this.#idle.next(0);
        },
      });
    }

    async start(): Promise<void> {
      await this.#stopping;
      if ((await this.#storage.get(ON)) !== true) await this.#storage.put(ON, true);
      // An alarm that is set stays: an idle queue may be in a long pause. This call is for one that got lost.
      if (((await this.#storage.getAlarm()) ?? 0) < Date.now()) this.#drains.alarm.set(Date.now());
    }

    async stop(): Promise<void> {
      await this.#storage.put(ON, false);
      this.#stopping = this.#drains.stop();
      await this.#stopping;
    }

    async poke(): Promise<void> {
      this.#drains.events.began();
      const on = await this.#storage.get(ON);
      if (on === false) return;
      if (on !== true) await this.#storage.put(ON, true);
      this.#drains.poke();
    }

    async status(): Promise<ConsumerStatus> {
      return { on: (await this.#storage.get(ON)) === true, ...this.#status };
    }

    async alarm(): Promise<void> {
      await this.#drains.alarmed((await this.#storage.get(ON)) === true);
    }

    async #withBroker(
      platform: Platform,
      drain: (broker: Broker) => Promise<DrainReport>,
    ): Promise<DrainReport> {
      this.#status = { ...this.#status, draining: true };
      try {
        const broker = await options.broker(this.env, platform);
        if (!this.#hasConnected) this.#adaptTo(broker);
        // The polls go on after a crash, and beside a long job.
        this.#drains.alarm.setBy(Date.now() + this.#idle.longest);
        const polls = setInterval(() => this.#drains.poke(), this.#idle.longest);
        const lastReport = await drain(broker).finally(() => {
          clearInterval(polls);
          return broker.close();
        });
        this.#status = { draining: false, lastReport, lastError: null };
        return lastReport;
      } catch (error) {
        const lastError = messageOf(error);
        this.#status = { ...this.#status, draining: false, lastError };
        throw error;
      }
    }

    #adaptTo(broker: Broker): void {
      this.#hasConnected = true;
      if (broker.survey === undefined || broker.capabilities.has("waits")) return;
      this.#idle = growingGaps(options.idleMs ?? {}, BILLED_GAP_MS);
      // The runtime evicts an object during a long pause. That is no reason for short ones.
      this.#idle.end();
    }
  };
}
