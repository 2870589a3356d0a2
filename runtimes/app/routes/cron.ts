/**
 * A route that drains, for a scheduler that calls a URL.
 *
 * @module
 */
import * as v from "valibot";
import { InvalidOptionError } from "../../../src/errors.ts";
import { options, validate } from "../../../src/util/validate.ts";
import type { DrainOptions, Host, RouteHandler, WorkMethods } from "../host.ts";
import { hasBearer, refusal, reportingSettings } from "./guards.ts";

const JSON_HEADERS = { "Content-Type": "application/json", "Cache-Control": "no-store" } as const;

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

/** By default, `Bun.serve` closes a connection that has been silent for about 10 seconds. */
const BUN_KEEP_ALIVE_MS = 4_000;

export function cronRoute(
  host: Pick<Host, "env" | "waitUntil"> & Pick<WorkMethods, "drain">,
  given: CronOptions,
): RouteHandler {
  validate(CRON, given, "for the cron route");
  return reportingSettings(async (request) => {
    const { secret: untrimmed = host.env.CRON_SECRET, ...drainOptions } = given;
    // A secret from a file or from `echo` ends with a newline, which no header can carry.
    const secret = untrimmed?.trim();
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
    if ("Bun" in globalThis) return await slowJson(draining, BUN_KEEP_ALIVE_MS);
    return Response.json(await draining, { headers: JSON_HEADERS });
  });
}

/**
 * Sends a space every `everyMs`, and then the value. The first space fixes the status at 200, so a later
 * failure breaks the response off.
 */
export async function slowJson(value: Promise<unknown>, everyMs: number): Promise<Response> {
  if (await resolvesWithin(value, everyMs)) return Response.json(await value, { headers: JSON_HEADERS });
  const encoder = new TextEncoder();
  const body = new ReadableStream<Uint8Array>({
    start: (controller) => controller.enqueue(encoder.encode(" ")),
    async pull(controller) {
      const isKnown = await resolvesWithin(value, everyMs);
      controller.enqueue(encoder.encode(isKnown ? JSON.stringify(await value) : " "));
      if (isKnown) controller.close();
    },
  });
  return new Response(body, { headers: JSON_HEADERS });
}

function resolvesWithin(value: Promise<unknown>, ms: number): Promise<boolean> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => resolve(false), ms);
    void value.then(() => resolve(true), reject).finally(() => clearTimeout(timer));
  });
}
