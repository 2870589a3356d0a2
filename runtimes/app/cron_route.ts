/**
 * A route that drains, for a scheduler that calls a URL.
 *
 * @module
 */
import * as v from "valibot";
import { InvalidOptionError } from "../../src/errors.ts";
import { options, validate } from "../../src/util/validate.ts";
import type { DrainOptions, Host, RouteHandler } from "./host.ts";
import { hasBearer, refusal, reportingSettings } from "./routes.ts";

export interface CronOptions extends Pick<DrainOptions, "budget" | "queues"> {
  /** The scheduler's Bearer token. Default: `CRON_SECRET`. Without one, the route refuses everyone. */
  readonly secret?: string | undefined;
}

/** The drain checks its own options. */
const CRON = options({
  secret: v.optional(v.string("a text")),
  budget: v.optional(v.unknown()),
  queues: v.optional(v.unknown()),
});

export function cronRoute(host: Host, given: CronOptions): RouteHandler {
  validate(CRON, given, "for the cron route");
  return reportingSettings(async (request) => {
    const { secret = host.env.CRON_SECRET, ...drainOptions } = given;
    if (!secret) throw new InvalidOptionError("The cron route is closed. Set CRON_SECRET, or pass secret");
    if (!(await hasBearer(request, secret))) {
      return refusal(
        401,
        "unauthorized",
        "Send the cron's secret as the header Authorization: Bearer SECRET",
      );
    }
    const draining = host.drain(drainOptions);
    // Some schedulers hang up after a few seconds.
    host.waitUntil(Promise.allSettled([draining]));
    return Response.json(await draining, { headers: { "Cache-Control": "no-store" } });
  });
}
