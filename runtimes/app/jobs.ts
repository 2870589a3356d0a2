/**
 * The object that `createJobs` returns.
 *
 * @module
 */

import * as v from "valibot";
import type { WorkerDefinition } from "../../src/define/worker.ts";
import { describeThrown, InvalidOptionError } from "../../src/errors.ts";
import { streamPartition } from "../../src/http/partitions.ts";
import { streamResponse } from "../../src/job/streams/response.ts";
import { type StreamTokenOptions, streamToken } from "../../src/job/streams/token.ts";
import { assertKey } from "../../src/partitions/list.ts";
import { isRecord, options, validate, whole } from "../../src/util/validate.ts";
import { BUDGET, type BudgetOptions } from "../../src/worker/drain/options.ts";
import type { RunQuery } from "../../src/workflow/list/run_queries.ts";
import { consoleLog } from "../console_log.ts";
import { type CronOptions, cronRoute } from "./cron_route.ts";
import type { Host, RouteHandler, Runner } from "./host.ts";
import { lazyProducer, type ProducerMethods } from "./lazy_producer.ts";
import { apiToken, type JobsOptions, resolveSettings, type Settings } from "./options.ts";
import type { Partitions } from "./partition_options.ts";
import { type PartitionedHost, partitionedHost, partitionRequired } from "./partitioned_host.ts";
import { reportingSettings } from "./routes.ts";
import { unlistedHandlerCheck } from "./unlisted_handlers.ts";

/** The methods that an app has, and each of its partitions. None needs `this`, so each can be a callback. */
export interface JobsMethods extends ProducerMethods, Pick<Runner, "drain" | "start"> {
  /**
   * Starts a drain that goes on after the response, and returns at once. A failure is logged, and leaves the
   * jobs in their queues. `maxMs` is the default of `budget.maxMs`: 50 seconds, and 25 on Cloudflare Workers.
   */
  drainInBackground(options?: { readonly maxMs?: number; readonly budget?: BudgetOptions | undefined }): void;
  /** Returns a route that drains, for a scheduler that sends `CRON_SECRET` as a Bearer token. */
  cron(options?: CronOptions): RouteHandler;
  /** Returns a token with which a browser can follow one job. Sends no request. */
  streamToken(queue: { readonly name: string }, id: string, options?: StreamTokenOptions): Promise<string>;
  /** A route that sends the server-sent events of the job that `?token=` names. */
  readonly stream: RouteHandler;
}

/** The jobs in one of an app's brokers. */
export interface Partition extends JobsMethods {
  /** Undefined in an app without the option `partitions`. */
  readonly name: string | undefined;
}

/** The jobs of `eddy/workers`. With the option `partitions`, call a producer's methods on `jobs.for(key)`. */
export interface BaseJobs extends JobsMethods, Runner {
  readonly kind: "eddy-jobs";
  /** Returns the worker's definition, for example for `testWorker`. */
  worker(): WorkerDefinition;
  /** Returns the option `broker`, for Eddy's commands. */
  brokerOption(): JobsOptions["broker"];
  /** Returns the option `partitions`, for Eddy's commands. */
  partitionsOption(): Partitions | undefined;
  /**
   * Returns the partition of a key, such as a customer's id. Sends no request. Other keys share that
   * partition, so its `list` and `bulk` need the filter `key` or `tag`.
   *
   * @throws {InvalidOptionError} if the key is no text, or the option `place` names no partition.
   */
  for(key: string): Partition;
  /** All partitions. An app without that option has one. */
  readonly partitions: readonly Partition[];
}

/** The jobs, and the parts that their dashboard and their Durable Object are made from. */
export interface JobsParts<Own extends Host> {
  readonly jobs: BaseJobs;
  readonly settings: Settings;
  readonly host: Own | PartitionedHost<Own>;
}

const BACKGROUND = options({ maxMs: v.optional(whole(1)), budget: v.optional(BUDGET, {}) });

export function jobsOn<Own extends Host>(
  createHost: (settings: Settings) => Own,
  given: JobsOptions,
): JobsParts<Own> {
  const settings = resolveSettings(given);
  const { partitions } = settings;
  const partitioned = partitions && partitionedHost(createHost, settings, partitions);
  const host = partitioned ?? createHost(settings);
  const worker = () => settings.worker(host.env);
  const onEnqueued = unlistedHandlerCheck(worker);
  const secret = () => {
    const found = settings.streamSecret || apiToken(host.env);
    if (found !== undefined) return found;
    throw new InvalidOptionError("Streams need a secret. Set EDDY_TOKEN, or pass streamSecret to createJobs");
  };
  const stream = reportingSettings((request) => {
    const partition = partitioned && streamPartition(partitioned.list, request);
    return (partitioned?.in(partition as string) ?? host).withPorts((ports, stopping) =>
      streamResponse({ ...ports, secret: secret(), partition, stopping }, request),
    );
  });
  const withWorkflows = <Query extends RunQuery>(query: Query): Query => {
    if (!isRecord(query) || "queue" in query) return query;
    const queue = worker().queues.flatMap(({ handler }) => (handler.workflow ? handler.queue : []));
    return queue.length > 0 ? { queue, ...query } : query;
  };

  const methodsOn = (own: Host, partition?: string): JobsMethods => {
    const producer = lazyProducer(own.produce, onEnqueued);
    return {
      ...producer,
      list: async (query = {}) => producer.list(withWorkflows(query)),
      bulk: async (action, query, options) => producer.bulk(action, withWorkflows(query), options),
      drain: (options) => own.drain(options),
      start: own.start,
      drainInBackground(options = {}) {
        const { maxMs, budget } = validate(BACKGROUND, options, "to drain in the background");
        const { log = consoleLog } = worker();
        const report = (error: unknown) =>
          log("error", "Could not drain. The jobs wait for the next drain", { error: describeThrown(error) });
        own.waitUntil(own.drainInBackground({ ...budget, maxMs: budget.maxMs ?? maxMs }).catch(report));
      },
      cron: (options = {}) => cronRoute(own, options),
      async streamToken(...args) {
        if (partitioned && partition === undefined) throw partitionRequired();
        return await streamToken({ secret: secret(), platform: { wallNow: Date.now }, partition }, ...args);
      },
      stream,
    };
  };
  const methods = methodsOn(host);
  const only: Partition = { ...methods, name: undefined };
  const byName = new Map<string, Partition>(
    partitioned?.list.names.map((name) => [name, { ...methodsOn(partitioned.in(name), name), name }]),
  );
  const jobs: BaseJobs = {
    kind: "eddy-jobs",
    ...methods,
    scheduled: (event) => host.scheduled(event),
    close: host.close,
    worker,
    brokerOption: () => settings.broker,
    partitionsOption: () => partitions,
    for(key) {
      assertKey(key);
      return forOneKey(partitions ? (byName.get(partitions.list.of(key)) as Partition) : only);
    },
    partitions: partitions ? [...byName.values()] : [only],
  };
  return { jobs, settings, host };
}

/** Refuses queries that would seem to cover one customer's runs, but cover those of the whole partition. */
function forOneKey(partition: Partition): Partition {
  const checked = <Query extends RunQuery>(query: Query | undefined): Query => {
    if (query?.key !== undefined || query?.tag !== undefined) return query;
    throw new InvalidOptionError(
      "jobs.for(key) does not select one customer's runs. Add the filter key or tag, or loop over jobs.partitions",
    );
  };
  return {
    ...partition,
    list: async (query) => partition.list(checked(query)),
    bulk: async (action, query, options) => partition.bulk(action, checked(query), options),
  };
}
