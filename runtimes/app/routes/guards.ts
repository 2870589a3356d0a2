/**
 * Token checks and error responses for the routes of `createJobs`.
 *
 * @module
 */
import { timingSafeEqual } from "hono/utils/buffer";
import { isEddyError } from "../../../src/errors.ts";
import { consoleLog } from "../../platform/shared/console_log.ts";
import type { RouteHandler } from "../host.ts";

/** Returns an error in the format of the HTTP API. */
export function refusal(status: number, code: string, error: string): Response {
  return Response.json({ error, code }, { status, headers: { "Cache-Control": "no-store" } });
}

/** True if the request has this secret as its Bearer token. */
export function hasBearer(request: Request, secret: string): Promise<boolean> {
  const given = /^Bearer +(.+)$/i.exec(request.headers.get("authorization") ?? "")?.[1];
  return given === undefined ? Promise.resolve(false) : timingSafeEqual(secret, given);
}

/** Returns a route that reports a missing or wrong setting with status 503. */
export function reportingSettings(route: RouteHandler): RouteHandler {
  return async (request) => {
    try {
      return await route(request);
    } catch (error) {
      return notConfigured(error);
    }
  };
}

/** Logs a missing or wrong setting, and returns it with status 503. Throws any other error again. */
function notConfigured(error: unknown): Response {
  if (!isEddyError(error) || error.code !== "invalid-option") throw error;
  consoleLog("error", error.message, {});
  return refusal(503, "not-configured", error.message);
}
