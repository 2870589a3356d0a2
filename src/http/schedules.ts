/**
 * Shows the schedules of a queue, and changes them.
 *
 * @module
 */
import { Hono } from "hono/tiny";
import type { Broker } from "../broker.ts";
import type { Platform } from "../platform.ts";
import { scheduleEditor } from "../schedules/editor.ts";
import type { QueueRegistry } from "./registry.ts";
import { assertNoParameters, CHANGE, READ, Refusal, refuseOtherMethods } from "./request.ts";

export interface ScheduleRouteOptions {
  readonly registry: QueueRegistry;
  readonly broker: Broker;
  readonly platform: Platform;
}

/** Returns the routes for schedules. */
export function scheduleRoutes({ registry, broker, platform }: ScheduleRouteOptions): Hono {
  const routes = new Hono();
  const path = "/queues/:queue/schedules";
  const open = async (queue: string) =>
    scheduleEditor(broker, await registry.open(queue), platform, registry.schedulesOf(queue));

  routes.get(path, async (c) => {
    assertNoParameters(c);
    const queue = c.req.param("queue");
    return c.json({ queue, schedules: await (await open(queue)).list() });
  });
  refuseOtherMethods(routes, path, READ);

  for (const action of ["pause", "resume", "trigger", "remove"] as const) {
    routes.post(`${path}/:name/${action}`, async (c) => {
      assertNoParameters(c);
      const { queue, name } = c.req.param();
      // It enqueues a job.
      if (action === "trigger") registry.define(queue);
      const done = await (await open(queue))[action](name);
      if (done === false || done === undefined)
        throw new Refusal(404, "unknown-schedule", "The queue has no schedule with this name");
      return c.json({ queue, schedule: name, ...(typeof done === "string" ? { id: done } : {}) });
    });
    refuseOtherMethods(routes, `${path}/:name/${action}`, CHANGE);
  }
  return routes;
}
