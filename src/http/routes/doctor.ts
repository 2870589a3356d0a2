/**
 * `POST /v1/doctor`: checks the app's host, and the broker from there. `eddy doctor --url` calls it.
 *
 * @module
 */
import { Hono } from "hono/tiny";
import * as v from "valibot";
import { doctor } from "../../doctor/doctor.ts";
import { checkHost } from "../../doctor/host.ts";
import type { Platform } from "../../platform.ts";
import { options, whole } from "../../util/validate.ts";
import type { QueueRegistry } from "../registry.ts";
import { assertNoParameters, CHANGE_METHODS, jsonOptionsOf, refuseOtherMethods } from "../request.ts";

export const DOCTOR_OPTIONS = options({ cursor: v.optional(whole(0)) });

/** No check begins after this time, in milliseconds. The command waits two minutes for a response. */
const MAX_RESPONSE_MS = 30_000;

/** Returns the route of the doctor. Its status is 200 even if checks fail. */
export function doctorRoute(registry: QueueRegistry, platform: Platform): Hono {
  const routes = new Hono();
  routes.post("/doctor", async (c) => {
    assertNoParameters(c, "The option cursor is JSON in the request's body");
    const { cursor } = await jsonOptionsOf(c.req.raw, DOCTOR_OPTIONS);
    const maxMs = c.req.header("eddy-progress") === "true" ? 0 : MAX_RESPONSE_MS;
    const { signal } = c.req.raw;
    const ofHost = cursor === undefined ? await checkHost(platform) : [];
    const report = await doctor({ ...registry.app, cursor, maxMs, signal });
    return c.json({ ...report, findings: [...ofHost, ...report.findings] });
  });
  refuseOtherMethods(routes, "/doctor", CHANGE_METHODS);
  return routes;
}
