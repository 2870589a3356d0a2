/**
 * Serves the HTTP app in a Worker, with a connection for each request.
 *
 * @module
 */

import { getPath } from "hono/utils/url";
import type { Broker } from "../../src/broker.ts";
import type { Finding } from "../../src/diagnostics.ts";
import { InvalidOptionError } from "../../src/errors.ts";
import { type AppOptions, createInvocationApp, type SharedByInvocations } from "../../src/http/app.ts";
import { isToken } from "../../src/http/auth.ts";
import { DrainLock } from "../../src/http/routes/drain.ts";
import type { LogSink } from "../../src/log.ts";
import type { Platform } from "../../src/platform.ts";
import { definitionOf } from "./definition.ts";
import { HealthCache } from "./health_cache.ts";
import { type InvocationOptions, Invocations, WHERE_TO_SET } from "./invocations.ts";
import type { InvocationContext } from "./types.ts";

export interface HttpApiOptions<Env> extends InvocationOptions<Env> {
  /**
   * Returns the token that callers of the HTTP app must send. Without a token the app serves only `/health`.
   */
  readonly token?: (env: Env) => string | undefined;
  /**
   * Returns a second token, for callers who may only read. They see no bodies and no results. It must differ
   * from `token`.
   */
  readonly readToken?: (env: Env) => string | undefined;
  /** The page that shows the queues, at `/dashboard/`: `dashboard` from `eddy/dashboard`. */
  readonly dashboard?: AppOptions["dashboard"];
  /** The limits of the HTTP app. */
  readonly http?: Pick<AppOptions, "maxBodyBytes" | "maxRequestBytes" | "maxLines">;
}

/** The routes that only bring work to the queue in their path. */
const ONE_QUEUE = /^\/v1\/queues\/([^/]+)\/(?:jobs|batch|jobs\/[^/]+\/(?:signals|messages)\/[^/]+)$/;

interface AppHooks {
  /**
   * Called after a request that may have changed something, with its queue if no other can have new work.
   *
   * @param isReady true if the request has added exactly one job, without a delay.
   */
  changed?(queue?: string, isReady?: boolean): void;
  /** Adds the app's checks to the doctor's. */
  inspect?(request: Request, broker: Broker, platform: Platform): Promise<readonly Finding[]>;
}

/** Returns a Worker's `fetch` that serves the HTTP app. Does no I/O. */
export function httpApi<Env>(
  options: HttpApiOptions<Env>,
  { changed, inspect }: AppHooks = {},
): (request: Request, env: Env, ctx: InvocationContext) => Promise<Response> {
  const invocations = new Invocations(options);
  const { log } = invocations;
  const shared: SharedByInvocations = { searches: {}, drainLock: new DrainLock() };
  const healthCache = new HealthCache();

  const serve = async (request: Request, env: Env, platform: Platform): Promise<Response> => {
    const token = options.token?.(env);
    const usable = token !== undefined && isToken(token);
    const health = isHealthCheck(request);
    if (!health && !usable)
      return closed(options.token === undefined ? "none" : token ? "unusable" : "unset", log);
    const readToken = health ? undefined : options.readToken?.(env);
    const withApp = async (broker: Broker) => {
      const appOptions = {
        ...options.http,
        definition: definitionOf(options.definition, env),
        broker,
        platform: inspect ? { ...platform, inspect: () => inspect(request, broker, platform) } : platform,
        // `/health` needs no token. A random one keeps everything else closed.
        token: usable ? token : platform.randomId(),
        ...(readToken ? { readToken } : {}),
        log,
        ...(options.dashboard === undefined ? {} : { dashboard: options.dashboard }),
      };
      let isReady = false;
      const response = await createInvocationApp(appOptions, shared, () => (isReady = true)).fetch(request);
      if (mayHaveChanged(request, response))
        changed?.(ONE_QUEUE.exec(getPath(request))?.[1]?.replace(/%3a/gi, ":"), isReady);
      return response;
    };
    try {
      return await invocations.withBroker(env, platform, withApp);
    } catch (error) {
      if (error instanceof InvalidOptionError) return notConfigured(error.message, log);
      throw error;
    }
  };

  return async (request, env, ctx) => {
    const platform = invocations.platform(ctx, "request");
    // A HEAD request shares the response of a GET. The runtime drops the body.
    const response = isHealthCheck(request)
      ? healthCache.respond(platform, () => serve(new Request(request.url), env, platform))
      : serve(request, env, platform);
    // If the caller hangs up, the runtime must still let running jobs be settled.
    platform.keepAlive(response.finally(() => invocations.addSchedules(env, platform, changed)));
    return await response;
  };
}

function isHealthCheck(request: Request): boolean {
  // The router decodes paths. Their other spellings must not get past the cache.
  return ["GET", "HEAD"].includes(request.method) && getPath(request) === "/health";
}

/** A request that failed half-way may have enqueued its first lines, and a batch its jobs with free ids. */
function mayHaveChanged({ method, url }: Request, { ok, status }: Response): boolean {
  const isPartial = status === 413 || status >= 500 || (status === 409 && url.endsWith("/batch"));
  return method === "POST" && (ok || isPartial);
}

/**
 * Returns the response when there is no usable token. The HTTP app enqueues and runs jobs, so it is never
 * open to everyone.
 */
function closed(token: "none" | "unset" | "unusable", log: LogSink): Response {
  if (token === "none") {
    return Response.json({ error: "Cannot find this: no such path", code: "not-found" }, { status: 404 });
  }
  const fault = token === "unset" ? "is not set" : "is not printable ASCII without spaces";
  return notConfigured(
    `The token that callers must send ${fault}. Set EDDY_TOKEN, or the variable that you use instead. ${WHERE_TO_SET}`,
    log,
  );
}

/** Logs what is missing, and returns it. It contains no values. */
function notConfigured(error: string, log: LogSink): Response {
  log("error", error, {});
  return Response.json({ error, code: "not-configured" }, { status: 503 });
}
