/**
 * The Platform and the broker connection of each invocation. Workers do not allow invocations to share
 * sockets.
 *
 * @module
 */

import type { Broker } from "../../src/broker.ts";
import { defaultSettings } from "../../src/define/queue.ts";
import type { WorkerDefinition } from "../../src/define/worker.ts";
import { InvalidOptionError, isEddyError, messageOf } from "../../src/errors.ts";
import { closeAfter } from "../../src/job/streams/close_after.ts";
import type { LogSink } from "../../src/log.ts";
import type { Platform } from "../../src/platform.ts";
import { survey } from "../../src/worker/drain/survey.ts";
import { invocationCount } from "../platform/cloudflare/invocation_requests.ts";
import type { WorkersPlan, WorkersTrigger } from "../platform/cloudflare/limits.ts";
import { workersPlatform } from "../platform/cloudflare.ts";
import type { InvocationContext } from "./types.ts";

export interface InvocationOptions {
  definition(): WorkerDefinition;
  /** Connects to the broker for one invocation, which closes it. */
  broker(platform: Platform): Promise<Broker>;
  readonly plan: WorkersPlan;
  readonly log: LogSink;
}

/** Says where the variables of a Worker are. */
export const WHERE_TO_SET =
  "On your machine, the Worker's variables are in the file .dev.vars. After a deploy, set them with `npx wrangler secret put NAME`";

/** Serves the invocations of one Worker. */
export class Invocations {
  readonly log: LogSink;
  readonly #options: InvocationOptions;
  #hasSchedules = false;
  /** The queues whose schedules were added in this isolate. */
  readonly #scheduled = new Set<string>();

  constructor(options: InvocationOptions) {
    this.log = options.log;
    this.#options = options;
  }

  platform(ctx: InvocationContext, trigger: WorkersTrigger): Platform {
    const count = invocationCount();
    return Object.freeze({
      ...workersPlatform({ ctx, trigger, plan: this.#options.plan }),
      invocationRequests: () => count.made,
    });
  }

  /**
   * Calls `work` with a connection, closes it, and returns the result.
   *
   * @throws {InvalidOptionError} if the broker's options cannot be used.
   */
  async withBroker<T>(platform: Platform, work: (broker: Broker) => Promise<T>): Promise<T> {
    const broker = await this.#connect(platform);
    const count = invocationCount();
    const others = count.made - broker.requests;
    try {
      return await closeAfter(broker, platform, () => work(broker));
    } finally {
      // Otherwise the count misses the broker's requests if they use a socket, or `patchFetch` is off.
      count.made = Math.max(count.made, others + broker.requests);
    }
  }

  async #connect(platform: Platform): Promise<Broker> {
    try {
      return await this.#options.broker(platform);
    } catch (error) {
      if (!isEddyError(error) || error.code !== "invalid-option") throw error;
      throw new InvalidOptionError(
        `${error.message}${error.message.endsWith("?") ? "" : "."} ${WHERE_TO_SET}`,
      );
    }
  }

  /**
   * Adds the worker's schedules with the first invocation in this isolate. A queue in a Durable Object would
   * not run before somebody calls it. Never rejects: a failure is logged, and the next invocation goes on.
   * Call it after the invocation's own work, because many queues can use up its requests.
   */
  async addSchedules(platform: Platform, onAdded?: () => void): Promise<void> {
    if (this.#hasSchedules) return;
    this.#hasSchedules = true;
    try {
      const { schedules, queues } = this.#options.definition();
      if (schedules === undefined) return;
      await this.withBroker(platform, async (broker) => {
        const context = { broker, platform, log: this.log };
        const scheduled = queues.filter(({ handler }) => schedules.queues.includes(handler.queue.name));
        // Start at a random queue. Otherwise isolates that run out of requests never reach the last ones.
        scheduled.push(...scheduled.splice(0, Math.floor(platform.random() * scheduled.length)));
        const outlooks = await survey({ ...context, schedules }, scheduled);
        for (const [index, { handler, options }] of scheduled.entries()) {
          const isSetUp = outlooks !== undefined && outlooks[index]?.kind !== "unknown";
          if (isSetUp || this.#scheduled.has(handler.queue.name)) continue;
          const queue = broker.queue(handler.queue.name, defaultSettings(handler.queue));
          await queue.open();
          await schedules.start(queue, context, options.settings.requestTimeoutMs);
          this.#scheduled.add(handler.queue.name);
          onAdded?.();
        }
      });
    } catch (error) {
      this.#hasSchedules = false;
      this.log("error", "Could not add the schedules. The next invocation tries again", {
        error: messageOf(error),
      });
    }
  }
}
