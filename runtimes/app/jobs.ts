/**
 * The object that `createJobs` returns.
 *
 * @module
 */

import * as v from "valibot";
import { type Declared, declaredBy } from "../../src/define/declared.ts";
import type { QueueName } from "../../src/define/enqueue_options.ts";
import type { WorkerDefinition } from "../../src/define/worker.ts";
import { describeThrown, InvalidOptionError } from "../../src/errors.ts";
import { shortTokenFault } from "../../src/http/auth.ts";
import { streamPartition } from "../../src/http/partitions.ts";
import { customerOf, forCustomer } from "../../src/job/customers.ts";
import { withAppHeaders } from "../../src/job/enqueue/new_jobs.ts";
import type { BulkAction } from "../../src/job/list/types.ts";
import { streamResponse } from "../../src/job/streams/response.ts";
import { type StreamTokenOptions, streamToken } from "../../src/job/streams/token.ts";
import { assertKey } from "../../src/partitions/list.ts";
import type { AsyncContext } from "../../src/platform.ts";
import { searchedStates } from "../../src/producer/bulk.ts";
import type { RunQuery } from "../../src/producer/run_queries.ts";
import { managing, type ScheduleMethods } from "../../src/schedules/managing.ts";
import { isRecord, options, validate } from "../../src/util/validate.ts";
import { BUDGET_LIMITS, checkedBudget, chosenQueues, QUEUE_NAMES } from "../../src/worker/drain/options.ts";
import { harmless } from "../platform/cloudflare/console_log.ts";
import { consoleLog } from "../platform/shared/console_log.ts";
import type { BackgroundOptions, Host, RouteHandler, StartOptions, WorkMethods } from "./host.ts";
import { methodsOf, type ProducerMethods } from "./methods.ts";
import {
  apiToken,
  type GivenOptions,
  type JobsOptions,
  resolveSettings,
  type Settings,
} from "./options/options.ts";
import type { Partitions } from "./options/partitions.ts";
import { type PartitionedHost, partitionedHost, partitionRequired } from "./partitions/host.ts";
import { copy, copyJob, withDeclared } from "./producer/arguments.ts";
import { type CronOptions, cronRoute } from "./routes/cron.ts";
import { reportingSettings } from "./routes/guards.ts";
import { TEST_SEAM, type TestSeam } from "./test_seam.ts";
import { NestedDrains } from "./waking/nested_drains.ts";
import { type Waking, waking, watchedHost } from "./waking/triggers.ts";
import { undeclaredHandlerCheck } from "./warnings/undeclared_queues.ts";

/** The methods that an app has, and each of its partitions. None needs `this`, so each can be a callback. */
export interface JobsMethods extends ProducerMethods, Pick<WorkMethods, "drain" | "start"> {
  /**
   * Starts a drain that goes on after the response, and returns at once. A failure is logged, and leaves the
   * jobs in their queues. In a process, requests with the same `queues` share a drain, and each extends it.
   * In a handler, it keeps to the time of the drain that runs the handler.
   */
  drainInBackground(options?: BackgroundOptions): void;
  /** Returns a route that drains, for a scheduler that sends `CRON_SECRET` as a Bearer token. */
  cron(options?: CronOptions): RouteHandler;
  /** Returns a token with which a browser can follow the job that has this id now. */
  streamToken(queue: { readonly name: string }, id: string, options?: StreamTokenOptions): Promise<string>;
  /** A route that sends the server-sent events of the job that `?token=` names. */
  readonly stream: RouteHandler;
  /** Creates, lists and removes schedules. Needs the option `schedules`, which may be `schedules()`. */
  readonly schedules: ScheduleMethods;
}

/** The jobs in one of an app's brokers. */
export interface Partition extends JobsMethods {
  /** Undefined in an app without the option `partitions`. */
  readonly name: string | undefined;
}

/** The jobs of `eddy/workers`. With the option `partitions`, call a producer's methods on `jobs.for(key)`. */
export interface BaseJobs extends JobsMethods, WorkMethods {
  /** Only for Eddy's commands, which recognise the jobs by it. */
  readonly kind: "eddy-jobs";
  /** Returns the worker's definition, for example for `interruptEverywhere`. */
  worker(): WorkerDefinition;
  /** Returns the option `broker`. Only for Eddy's commands. */
  brokerOption(): JobsOptions["broker"];
  /** Returns the option `partitions`. Only for Eddy's commands. */
  partitionsOption(): Partitions | undefined;
  /**
   * Returns the methods for one customer, in that key's partition. Sends no request. Their jobs get this key
   * unless they name one, and their calls by id see no job that another `jobs.for` has enqueued. Their `list`
   * and `bulk` need the filter `key` or `tag`.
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
  readonly seam: TestSeam;
  readonly waking: Waking;
  readonly host: Own | PartitionedHost<Own>;
}

const BACKGROUND = options({
  maxTime: BUDGET_LIMITS.maxTime,
  budget: v.optional(v.unknown()),
  queues: QUEUE_NAMES,
});

export function jobsOn<Own extends Host>(
  createHost: (settings: Settings) => Own,
  given: GivenOptions,
  newContext: (name: string) => AsyncContext | undefined,
): JobsParts<Own> {
  // On a server, an unhandled rejection would end the process.
  const waitUntil = (work: Promise<unknown>): void => {
    const log = harmless(settings.log ?? consoleLog);
    const report = (error: unknown): void =>
      log("error", "Work that was given to waitUntil has failed", { error: describeThrown(error) });
    host.waitUntil(Promise.resolve(work).catch(report));
  };
  const worker = (): WorkerDefinition => settings.worker(host.env);
  const onEnqueued = undeclaredHandlerCheck(worker);
  const settings = resolveSettings(given, () => newContext("headers"), waitUntil, onEnqueued);
  const seam: TestSeam = {};
  const { partitions } = settings;
  const nested = new NestedDrains(newContext("drain"));
  const createWatched = (own: Settings): Own => nested.of(watchedHost(createHost(own), own));
  const partitioned = partitions && partitionedHost(createWatched, settings, partitions);
  const host = partitioned ?? createWatched(settings);
  const wakingAll = waking(settings, () => seam.host ?? host);
  const ownQueue = (name: string) =>
    settings.hasWorker
      ? worker().queues.find(({ handler }) => handler.queue.name === name)?.handler.queue
      : undefined;
  const owns = ({ name }: QueueName): boolean => ownQueue(name) !== undefined;
  const inApp = declaredBy(ownQueue);
  const declared: Declared = (queue) => forCustomer(inApp(queue), customerOf(Object(queue)));
  const secret = (request?: Request) => {
    const found = settings.streamSecret || apiToken(host.env);
    if (found === undefined)
      throw new InvalidOptionError(
        "Streams need a secret. Set EDDY_TOKEN, or pass streamSecret to createJobs",
      );
    const name = settings.streamSecret ? "streamSecret" : "EDDY_TOKEN";
    const fault = shortTokenFault(name, found, () =>
      (seam.host ?? host).platform().productionSign?.(request),
    );
    if (fault !== undefined) throw new InvalidOptionError(fault);
    return found;
  };
  const stream = reportingSettings((request) => {
    const partition = partitioned && streamPartition(partitioned.list, request);
    return (seam.host ?? partitioned?.in(partition as string) ?? host).withPorts((ports, stopping) =>
      streamResponse({ ...ports, secret: secret(request), partition, stopping, ownQueue }, request),
    );
  });
  const withOwnQueues = <Query extends RunQuery>(query: Query, action?: BulkAction): Query => {
    if (!isRecord(query) || "queue" in query || !settings.hasWorker) return query;
    const takesPlain = action !== undefined && searchedStates(action, query).length > 0;
    const queue = worker().queues.flatMap(({ handler }) =>
      handler.workflow || takesPlain ? handler.queue : [],
    );
    return queue.length > 0 ? { queue, ...query } : query;
  };

  /** @param customer the key of `jobs.for(key)`. */
  const methodsOn = (real: Host, partition?: string, customer?: string): JobsMethods => {
    const own = (): Host => seam.host ?? real;
    const assertMayChange = (): void => own().assertMayChange?.();
    // Otherwise a call that names no partition would pass in tests, and be refused in production.
    const store = real === partitioned ? () => real : own;
    const wakes = waking(settings, own, partition);
    const drain: JobsMethods["drain"] = async (options) =>
      await wakes.after(own().drain({ ...options, budget: checkedBudget(options?.budget) }));
    const producer = methodsOf({
      produce: (...call) => store().produce(...call),
      headers: settings.headers,
      changed: wakes.changed,
      declared,
      onEnqueued,
      assertMayChange,
      owns,
      queues: () => (settings.hasWorker ? worker().queues.map(({ handler }) => handler.queue) : []),
      withOwnQueues,
      customer,
    });
    const read = async <T>(call: (schedules: ScheduleMethods) => Promise<T>): Promise<T> => {
      const { manage } = managing(settings.schedules);
      return await store().withPorts((ports) => call(manage({ ...ports, log: settings.log })));
    };
    const edit: typeof read = async (call) => {
      assertMayChange();
      return await read(call);
    };
    const plan: typeof edit = async (call) => {
      const result = await edit(call);
      await wakes.changed();
      return result;
    };
    return {
      ...producer,
      drain,
      start: (options?: StartOptions) => own().start(options as StartOptions),
      schedules: {
        async set(given) {
          const schedule = withDeclared(given, declared);
          const job = withAppHeaders(schedule.job, settings.headers?.current());
          const copied = copyJob({ ...schedule, job: copy(job) }, schedule.queue);
          await plan((all) => all.set(copied));
        },
        list: (queue) => read((all) => all.list(queue)),
        pause: (queue, name) => edit((all) => all.pause(queue, name)),
        resume: (queue, name) => plan((all) => all.resume(queue, name)),
        trigger: (queue, name) => plan((all) => all.trigger(queue, name)),
        remove: (queue, name) => edit((all) => all.remove(queue, name)),
      },
      drainInBackground(options = {}) {
        const purpose = "to drain in the background";
        const { maxTime, queues } = validate(BACKGROUND, options, purpose);
        const budget = checkedBudget(options.budget, purpose);
        const { log = consoleLog } = worker();
        chosenQueues(worker(), queues);
        const report = (error: unknown) =>
          log("error", "Could not drain. The jobs wait for the next drain", { error: describeThrown(error) });
        const draining = own().drainInBackground({
          budget: { ...budget, maxTime: budget.maxTime ?? maxTime },
          queues,
        });
        own().waitUntil(wakes.after(draining).catch(report));
      },
      cron: (options = {}) =>
        cronRoute(
          {
            get env() {
              return real.env;
            },
            waitUntil: real.waitUntil,
            drain,
          },
          options,
        ),
      async streamToken(given, id, options) {
        const queue = forCustomer(given, customer);
        if (partitioned && partition === undefined) throw partitionRequired();
        const signer = { secret: secret(), partition, customer: customerOf(queue) };
        // Such a token needs no lookup. Otherwise a chat would connect to the broker for each request.
        if (options?.opensAnyJob)
          return await streamToken({ ...signer, platform: { wallNow: Date.now } }, queue, id, options);
        return await own().withPorts((ports) => streamToken({ ...signer, ...ports }, queue, id, options));
      },
      stream,
    };
  };
  const methods = methodsOn(host);
  const hosts = new Map<string | undefined, Host>(
    partitioned?.list.names.map((name) => [name, partitioned.in(name)]),
  );
  const partitionOf = (name: string | undefined, customer?: string): Partition => ({
    ...methodsOn(hosts.get(name) ?? host, name, customer),
    name,
  });
  const jobs: BaseJobs = {
    kind: "eddy-jobs",
    ...methods,
    scheduled: (event) => wakingAll.after((seam.host ?? host).scheduled(event)),
    close: host.close,
    worker,
    brokerOption: () => settings.broker,
    partitionsOption: () => partitions,
    for(key) {
      assertKey(key);
      return partitionOf(partitions?.list.of(key), key);
    },
    partitions: partitions?.list.names.map((name) => partitionOf(name)) ?? [{ ...methods, name: undefined }],
  };
  return { jobs: Object.assign(jobs, { [TEST_SEAM]: seam }), settings, host, seam, waking: wakingAll };
}
