/**
 * The object that `createJobs` returns.
 *
 * @module
 */

import * as v from "valibot";
import type { WorkerDefinition } from "../../src/define/worker.ts";
import { BUDGET, type BudgetOptions } from "../../src/drain/drain.ts";
import { describeThrown, InvalidOptionError } from "../../src/errors.ts";
import type { RunQuery } from "../../src/run_list/producer_methods.ts";
import { streamResponse } from "../../src/streams/response.ts";
import { type StreamTokenOptions, streamToken } from "../../src/streams/token.ts";
import { isRecord, options, validate, whole } from "../../src/util/validate.ts";
import { consoleLog } from "../console_log.ts";
import { type CronOptions, cronRoute } from "./cron_route.ts";
import { type DashboardOptions, dashboardRoute } from "./dashboard_route.ts";
import type { Host, RouteHandler, Runner } from "./host.ts";
import { lazyProducer, type ProducerMethods } from "./lazy_producer.ts";
import { apiToken, type JobsOptions, resolveSettings, type Settings } from "./options.ts";
import { reportingSettings } from "./routes.ts";
import { unlistedHandlerCheck } from "./unlisted_handlers.ts";

/** An app's jobs. No method needs `this`, so each can be passed as a callback. */
export interface Jobs extends ProducerMethods, Runner {
  readonly kind: "eddy-jobs";
  /** Returns the worker's definition, for example for `testWorker`. */
  worker(): WorkerDefinition;
  /** Returns the option `broker`, for Eddy's commands. */
  brokerOption(): JobsOptions["broker"];
  /**
   * Starts a drain that goes on after the response, and returns at once. A failure is logged, and leaves the
   * jobs in their queues. `maxMs` is the default of `budget.maxMs`: 50 seconds, and 25 on Cloudflare Workers.
   */
  drainInBackground(options?: { readonly maxMs?: number; readonly budget?: BudgetOptions | undefined }): void;
  /** Returns a route that drains, for a scheduler that sends `CRON_SECRET` as a Bearer token. */
  cron(options?: CronOptions): RouteHandler;
  /** Returns a route that serves the dashboard and the HTTP API. */
  dashboard(options?: DashboardOptions): RouteHandler;
  /** Returns a token with which a browser can follow one job. Sends no request. */
  streamToken(queue: { readonly name: string }, id: string, options?: StreamTokenOptions): Promise<string>;
  /** A route that sends the server-sent events of the job that `?token=` names. */
  readonly stream: RouteHandler;
}

const BACKGROUND = options({ maxMs: v.optional(whole(1)), budget: v.optional(BUDGET, {}) });

export function jobsOn(createHost: (settings: Settings) => Host, given: JobsOptions): Jobs {
  const settings = resolveSettings(given);
  const host = createHost(settings);
  const { drain, scheduled, start, close, QueueObject } = host;
  const worker = () => settings.worker(host.env);
  const secret = () => {
    const found = settings.streamSecret || apiToken(host.env);
    if (found !== undefined) return found;
    throw new InvalidOptionError("Streams need a secret. Set EDDY_TOKEN, or pass streamSecret to createJobs");
  };
  const producer = lazyProducer(host.produce, unlistedHandlerCheck(worker));
  const withWorkflows = <Query extends RunQuery>(query: Query): Query => {
    if (!isRecord(query) || "queue" in query) return query;
    const queue = worker().queues.flatMap(({ handler }) => (handler.workflow ? handler.queue : []));
    return queue.length > 0 ? { queue, ...query } : query;
  };
  return {
    kind: "eddy-jobs",
    ...producer,
    list: async (query = {}) => producer.list(withWorkflows(query)),
    bulk: async (action, query, options) => producer.bulk(action, withWorkflows(query), options),
    drain,
    scheduled,
    start,
    close,
    QueueObject,
    worker,
    brokerOption: () => settings.broker,
    drainInBackground(options = {}) {
      const { maxMs, budget } = validate(BACKGROUND, options, "to drain in the background");
      const { log = consoleLog } = worker();
      const report = (error: unknown) =>
        log("error", "Could not drain. The jobs wait for the next drain", { error: describeThrown(error) });
      host.waitUntil(host.drainInBackground({ ...budget, maxMs: budget.maxMs ?? maxMs }).catch(report));
    },
    cron: (options = {}) => cronRoute(host, options),
    dashboard: (options = {}) => dashboardRoute(host, options),
    streamToken: async (...args) =>
      streamToken({ secret: secret(), platform: { wallNow: Date.now } }, ...args),
    stream: reportingSettings((request) =>
      host.withPorts((ports, stopping) => streamResponse({ ...ports, secret: secret(), stopping }, request)),
    ),
  };
}
