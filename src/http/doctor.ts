/**
 * `POST /v1/doctor`: checks the store from where the app runs. `eddy doctor --url` calls it.
 *
 * @module
 */
import { Hono } from "hono/tiny";
import * as v from "valibot";
import type { Platform } from "../platform.ts";
import { doctor } from "../producer/doctor/doctor.ts";
import { options, whole } from "../util/validate.ts";
import type { QueueRegistry } from "./registry.ts";
import { assertNoParameters, CHANGE, jsonOptionsOf, refuseOtherMethods } from "./request.ts";

export const DOCTOR = options({ cursor: v.optional(whole(0)) });

/** Returns the route of the doctor. Its status is 200 even if checks fail. */
export function doctorRoute({ broker, names }: QueueRegistry, platform: Platform): Hono {
  const routes = new Hono();
  routes.post("/doctor", async (c) => {
    assertNoParameters(c, "The option cursor is JSON in the request's body");
    const { cursor } = await jsonOptionsOf(c.req.raw, DOCTOR);
    return c.json(await doctor({ broker, platform, declared: names, cursor }));
  });
  refuseOtherMethods(routes, "/doctor", CHANGE);
  return routes;
}
