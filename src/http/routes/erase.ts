/**
 * Erases all that Eddy stores for a key, a page at a time.
 *
 * @module
 */
import { Hono } from "hono/tiny";
import { isFullBroker } from "../../broker.ts";
import { notSupported } from "../../errors.ts";
import type { ControlTarget } from "../../job/control_target.ts";
import { ID } from "../../job/enqueue/new_jobs.ts";
import { ERASE_CURSOR, erasePage } from "../../producer/erase/erase.ts";
import type { Producer } from "../../producer/producer.ts";
import { options } from "../../util/validate.ts";
import type { QueueRegistry } from "../registry.ts";
import {
  assertNoParameters,
  CHANGE_METHODS,
  jsonOptionsOf,
  refuseOption,
  refuseOtherMethods,
} from "../request.ts";

export const ERASE_OPTIONS = options({ key: ID, cursor: ERASE_CURSOR });

interface EraseRouteOptions {
  readonly registry: QueueRegistry;
  readonly producer: Producer;
  /** False for a Worker, whose tokens give no access to another app's jobs. */
  readonly coversUndeclared: boolean;
}

export function eraseRoute({ registry, producer, coversUndeclared }: EraseRouteOptions): Hono {
  /** Bypasses the registry. Its list may be a minute old, and lack the queue of an app's first alert. */
  const open = (): Promise<readonly ControlTarget[]> => {
    const declared = registry.app.definition?.queues ?? [];
    const ofAlerts = declared.flatMap(({ options }) => options.onFailure ?? []);
    const own = [...ofAlerts, ...declared.map(({ handler }) => handler.queue)];
    return coversUndeclared ? producer.singleJobs.everyTarget(own) : producer.singleJobs.targets(own);
  };
  const routes = new Hono();
  routes.post("/erase", async (c) => {
    assertNoParameters(c, "The key is JSON in the request's body");
    const { key, cursor } = await jsonOptionsOf(c.req.raw, ERASE_OPTIONS);
    if (!isFullBroker(registry.broker)) throw notSupported(registry.broker, "erase");
    return c.json(await erasePage(await open(), open, key, cursor).catch(refuseOption));
  });
  refuseOtherMethods(routes, "/erase", CHANGE_METHODS);
  return routes;
}
