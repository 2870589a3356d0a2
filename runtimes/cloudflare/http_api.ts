/**
 * Serves the HTTP app in a Worker, with a connection for each request.
 *
 * @module
 */

import type { Hono } from "hono";
import type { Broker } from "../../src/broker.ts";
import type { Finding } from "../../src/diagnostics.ts";
import { InvalidOptionError } from "../../src/errors.ts";
import { createInvocationApp, type SharedByInvocations } from "../../src/http/app.ts";
import { isToken } from "../../src/http/auth.ts";
import { mayHaveChanged } from "../../src/http/changes.ts";
import { routedPath } from "../../src/http/path.ts";
import { DrainLock } from "../../src/http/routes/drain.ts";
import type { LogSink } from "../../src/log.ts";
import type { Platform } from "../../src/platform.ts";
import { HealthCache } from "./health_cache.ts";
import { type InvocationOptions, Invocations, WHERE_TO_SET } from "./invocations.ts";
import type { InvocationContext } from "./types.ts";

interface HttpApiOptions extends InvocationOptions {
  /** The token that callers must send. */
  readonly token: string;
  /** A second token, for callers who may only read. */
  readonly readToken?: string;
  /** The files of the page at `/dashboard/`. */
  readonly dashboard: Hono;
  /**
   * Called after a request that may have changed something, with its queue if no other can have new work.
   *
   * @param isReady true if the request has added exactly one job, without a delay.
   */
  changed(queue?: string, isReady?: boolean): void;
  /** Adds the app's checks to the doctor's. */
  inspect(request: Request, broker: Broker, platform: Platform): Promise<readonly Finding[]>;
}

const UNUSABLE_TOKEN =
  "The token that callers must send is not printable ASCII without spaces. Set EDDY_TOKEN, or the variable " +
  `that you use instead. ${WHERE_TO_SET}`;

/** The routes that add work only to the queue in their path. */
const ONE_QUEUE = /^\/v1\/queues\/([^/]+)\/(?:jobs|batch|jobs\/[^/]+\/(?:signals|messages)\/[^/]+)$/;

/** Returns a Worker's `fetch` that serves the HTTP app. Does no I/O. */
export function httpApi(
  options: HttpApiOptions,
): (request: Request, ctx: InvocationContext) => Promise<Response> {
  const { token, readToken, dashboard, log, changed, inspect } = options;
  const invocations = new Invocations(options);
  const shared: SharedByInvocations = { searches: {}, drainLock: new DrainLock() };
  const healthCache = new HealthCache();

  const serve = async (request: Request, platform: Platform): Promise<Response> => {
    const isHealth = isHealthCheck(request);
    if (!isHealth && !isToken(token)) return notConfigured(UNUSABLE_TOKEN, log);
    // `/health` needs no token, so it must respond even if the configured tokens are invalid.
    const tokens = isHealth ? { token: platform.randomId() } : { token, ...(readToken && { readToken }) };
    const withApp = async (broker: Broker) => {
      const appOptions = {
        ...tokens,
        definition: options.definition(),
        broker,
        platform: { ...platform, inspect: () => inspect(request, broker, platform) },
        log,
        dashboard,
      };
      let isReady = false;
      const response = await createInvocationApp(appOptions, shared, () => (isReady = true)).fetch(request);
      if (await mayHaveChanged(request, response))
        changed(ONE_QUEUE.exec(routedPath(request))?.[1]?.replace(/%3a/gi, ":"), isReady);
      return response;
    };
    try {
      return await invocations.withBroker(platform, withApp);
    } catch (error) {
      if (error instanceof InvalidOptionError) return notConfigured(error.message, log);
      throw error;
    }
  };

  return async (request, ctx) => {
    const platform = invocations.platform(ctx, "request");
    // A HEAD request shares the response of a GET. The runtime drops the body.
    const response = isHealthCheck(request)
      ? healthCache.respond(platform, () => serve(new Request(request.url), platform))
      : serve(request, platform);
    // Otherwise a caller who hangs up would end the invocation before its running jobs are settled.
    platform.keepAlive(response.finally(() => invocations.addSchedules(platform, changed)));
    return await response;
  };
}

function isHealthCheck(request: Request): boolean {
  // Compares the decoded path, as the router does. Otherwise `/%68ealth` would get past the cache.
  return ["GET", "HEAD"].includes(request.method) && routedPath(request) === "/health";
}

/** Logs what is missing, and returns it. It contains no values. */
function notConfigured(error: string, log: LogSink): Response {
  log("error", error, {});
  return Response.json({ error, code: "not-configured" }, { status: 503 });
}
