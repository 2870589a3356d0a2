/**
 * Shows the schedules of a queue, and changes them.
 *
 * @module
 */
import { Hono } from "hono/tiny";
import * as v from "valibot";
import type { Broker } from "../../broker.ts";
import { JOB_OPTIONS } from "../../job/enqueue/new_jobs.ts";
import type { Platform } from "../../platform.ts";
import { scheduleEditor } from "../../schedules/editor.ts";
import { managing } from "../../schedules/managing.ts";
import { idFromSegment } from "../../util/id_paths.ts";
import { oneOf, options, whole, wholeText } from "../../util/validate.ts";
import { assertFullAccess } from "../auth.ts";
import { schedulePage } from "../monitoring/schedule_pages.ts";
import type { QueueRegistry } from "../registry.ts";
import {
  assertNoParameters,
  CHANGE_METHODS,
  jsonOptionsOf,
  parametersOf,
  READ_METHODS,
  Refusal,
  refuseOption,
  refuseOtherMethods,
} from "../request.ts";
import { timedOptions } from "../times.ts";

const { priority, key, headers, expires } = JOB_OPTIONS;
const TEXT = v.optional(v.string("a text"));
const TIME = v.optional(whole(0, 8.64e15, "Unix milliseconds"));
export const SCHEDULE_OPTIONS = timedOptions({
  cron: TEXT,
  timeZone: TEXT,
  every: TEXT,
  start: TIME,
  end: TIME,
  body: v.unknown(),
  missed: v.optional(oneOf(["once", "all", "skip"])),
  overlap: v.optional(oneOf(["allow", "skip"])),
  priority,
  key,
  headers,
  expires,
});

const CURSOR = "the cursor of a page";
export const SCHEDULES_PARAMETERS = options({
  search: v.optional(v.string()),
  due: v.optional(oneOf(["true", "false"])),
  bodies: v.optional(oneOf(["true", "false"])),
  limit: v.optional(wholeText(1, 1_000)),
  cursor: v.optional(v.pipe(v.string(CURSOR), v.regex(/^[!-~]{1,190}$/, CURSOR))),
});

interface ScheduleRouteOptions {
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
    const { search, due, bodies, limit, cursor } = parametersOf(c, SCHEDULES_PARAMETERS);
    const queue = c.req.param("queue");
    if ((search ?? due ?? bodies ?? limit ?? cursor) === undefined)
      return c.json({ queue, schedules: await (await open(queue)).list() });
    const withBodies = bodies === "true";
    if (withBodies) assertFullAccess(c);
    const query = { search: search ?? "", isDue: due === "true", withBodies, limit: limit ?? 100, cursor };
    const page = await schedulePage(await registry.target(queue), registry.schedulesOf(queue), query);
    return c.json({ queue, ...page });
  });
  refuseOtherMethods(routes, path, READ_METHODS);

  routes.post(`${path}/:name/set`, async (c) => {
    assertNoParameters(c);
    const [queue, name] = [c.req.param("queue"), idFromSegment(c.req.param("name"))];
    const definition = registry.define(queue);
    const json = await jsonOptionsOf(c.req.raw, SCHEDULE_OPTIONS);
    if ((json.cron === undefined) === (json.every === undefined))
      throw new Refusal(400, "invalid-option", "A schedule needs either cron or every");
    await managing(registry.schedules)
      .setFrom({ broker, platform }, definition, name, json)
      .catch(refuseOption);
    return c.json({ queue, schedule: name });
  });
  refuseOtherMethods(routes, `${path}/:name/set`, CHANGE_METHODS);

  for (const action of ["pause", "resume", "trigger", "remove"] as const) {
    routes.post(`${path}/:name/${action}`, async (c) => {
      assertNoParameters(c);
      const [queue, name] = [c.req.param("queue"), idFromSegment(c.req.param("name"))];
      // A trigger enqueues a job, so it is refused for a queue that the worker does not declare.
      if (action === "trigger") registry.define(queue);
      const done = await (await open(queue))[action](name);
      if (done === false || done === undefined)
        throw new Refusal(404, "unknown-schedule", "The queue has no schedule with this name");
      return c.json({ queue, schedule: name, ...(typeof done === "string" ? { id: done } : {}) });
    });
    refuseOtherMethods(routes, `${path}/:name/${action}`, CHANGE_METHODS);
  }
  return routes;
}
