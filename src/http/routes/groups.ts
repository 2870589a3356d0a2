/**
 * Lists groups, shows them and cancels them.
 *
 * @module
 */

import type { Context } from "hono";
import { Hono } from "hono/tiny";
import * as v from "valibot";
import { isJobId } from "../../broker.ts";
import { cancelGroup, findGroup, GROUP_ID, GROUPS_PER_PAGE, listGroups } from "../../job/groups/lookup.ts";
import { storedId } from "../../names.ts";
import { idFromSegment } from "../../util/id_paths.ts";
import { options, wholeText } from "../../util/validate.ts";
import { callersTarget } from "../customers.ts";
import type { QueueRegistry } from "../registry.ts";
import {
  assertNoParameters,
  CHANGE_METHODS,
  parametersOf,
  READ_METHODS,
  Refusal,
  refuseOtherMethods,
} from "../request.ts";

export const GROUPS_PARAMETERS = options({
  after: v.optional(GROUP_ID),
  limit: v.optional(wholeText(1, GROUPS_PER_PAGE.most), String(GROUPS_PER_PAGE.usual)),
});

/** Returns the routes for groups. */
export function groupRoutes(registry: QueueRegistry): Hono {
  const routes = new Hono();
  const path = "/queues/:queue/groups";

  routes.get(path, async (c) => {
    const page = parametersOf(c, GROUPS_PARAMETERS);
    const queue = await registry.open(c.req.param("queue"));
    return c.json({ queue: queue.name, groups: await listGroups(queue, page) });
  });
  refuseOtherMethods(routes, path, READ_METHODS);

  routes.get(`${path}/:group`, async (c) => {
    assertNoParameters(c);
    const { queue } = await callersTarget(c, registry);
    const group = await findGroup(queue, idOf(c));
    if (group === undefined) throw unknownGroup();
    return c.json(group);
  });
  refuseOtherMethods(routes, `${path}/:group`, READ_METHODS);

  routes.post(`${path}/:group/cancel`, async (c) => {
    assertNoParameters(c);
    const { queue } = await callersTarget(c, registry);
    const id = idOf(c);
    if (!(await cancelGroup(queue, id))) throw unknownGroup();
    return c.json({ queue: queue.name, id });
  });
  refuseOtherMethods(routes, `${path}/:group/cancel`, CHANGE_METHODS);
  return routes;
}

function idOf(c: Context): string {
  const id = idFromSegment(c.req.param("group") ?? "");
  if (isJobId(storedId(id))) return id;
  throw unknownGroup();
}

function unknownGroup(): Refusal {
  return new Refusal(404, "unknown-group", "The queue has no group with this id. It may have ended");
}
