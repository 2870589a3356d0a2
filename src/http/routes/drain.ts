/**
 * `POST /v1/drain`: runs jobs within a budget, and returns the report. For schedulers that call a URL.
 *
 * @module
 */

import { Hono } from "hono/tiny";
import * as v from "valibot";
import type { Broker } from "../../broker.ts";
import type { WorkerDefinition } from "../../define/worker.ts";
import { NotSupportedError } from "../../errors.ts";
import type { LogSink } from "../../log.ts";
import type { Platform } from "../../platform.ts";
import { hostedDrain } from "../../worker/drain/drain.ts";
import { BUDGET_LIMITS } from "../../worker/drain/options.ts";
import { newWriter } from "../../worker/history/entries.ts";
import type { PastDrains } from "../history/in_memory.ts";
import type { QueueRegistry } from "../registry.ts";
import {
  assertNoParameters,
  CHANGE_METHODS,
  jsonOptionsOf,
  Refusal,
  refuseOtherMethods,
} from "../request.ts";
import { timedOptions } from "../times.ts";

interface DrainRouteOptions {
  readonly registry: QueueRegistry;
  readonly definition: WorkerDefinition | undefined;
  readonly broker: Broker;
  readonly platform: Platform;
  readonly log: LogSink | undefined;
  /** Ends a running drain when the process stops. Running jobs finish, the others are released. */
  readonly stopping: AbortSignal | undefined;
  readonly lock: DrainLock;
  /** Undefined if the app ends with its request. */
  readonly drains: PastDrains | undefined;
}

export const DRAIN_OPTIONS = timedOptions({
  ...BUDGET_LIMITS,
  queues: v.optional(
    v.pipe(
      v.array(v.string("a queue's name"), "a list of queue names"),
      v.minLength(1, "at least one queue name"),
    ),
  ),
});
const DRAIN_HELP =
  "Options are JSON in the request's body: maxTime, maxRequests, maxJobs, maxWait and queues";

/** The lock is released at the latest so long after the drain's time budget, in milliseconds. */
const LOCK_MARGIN_MS = 60_000;

/** Returns the route that drains. Only one drain runs at a time, and it ends when its caller hangs up. */
export function drainRoute({
  registry,
  definition,
  broker,
  platform,
  log,
  stopping,
  lock,
  drains,
}: DrainRouteOptions): Hono {
  const routes = new Hono();
  routes.post("/drain", async (c) => {
    assertNoParameters(c, DRAIN_HELP);
    if (definition === undefined) {
      throw new NotSupportedError("This app cannot drain. Create it with a worker's definition");
    }
    const { queues, ...budget } = await jsonOptionsOf(c.req.raw, DRAIN_OPTIONS);
    for (const name of queues ?? []) registry.define(name);
    const release = lock.take(platform.now(), (budget.maxTime ?? platform.limits.wallMs) + LOCK_MARGIN_MS);
    if (release === undefined) {
      throw new Refusal(409, "draining", "A drain is running already. Wait for its report");
    }
    try {
      const caller = c.req.raw.signal;
      const deps = {
        broker,
        platform,
        budget,
        signal: stopping === undefined ? caller : AbortSignal.any([caller, stopping]),
        ...(log === undefined ? {} : { log }),
        ...(queues === undefined ? {} : { queues }),
      };
      const writer = newWriter(platform);
      const report = await hostedDrain(definition, deps, { writer });
      drains?.add({ at: platform.wallNow(), report }, writer);
      return c.json(report);
    } catch (error) {
      // Whether a budget has room for a job is known only once the queues are open.
      if (error instanceof RangeError && budget.maxRequests !== undefined) {
        throw new Refusal(400, "invalid-option", error.message);
      }
      throw error;
    } finally {
      release();
    }
  });
  refuseOtherMethods(routes, "/drain", CHANGE_METHODS);
  return routes;
}

/** Lets one drain run at a time, in one instance of a server. */
export class DrainLock {
  #holder: object | undefined;
  #until = 0;

  /**
   * Takes the lock, and returns the function that releases it. Returns undefined if it is taken.
   *
   * @param now milliseconds on the platform's clock.
   * @param mostMs the lock counts as released after so long. A server can outlive the invocation that took
   * it.
   */
  take(now: number, mostMs: number): (() => void) | undefined {
    if (this.#holder !== undefined && now < this.#until) return undefined;
    const holder = {};
    this.#holder = holder;
    this.#until = now + mostMs;
    return () => {
      if (this.#holder === holder) this.#holder = undefined;
    };
  }
}
