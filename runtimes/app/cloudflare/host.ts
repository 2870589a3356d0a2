/**
 * `createJobs` on Cloudflare Workers. Invocations cannot share a connection, so each call asks for its broker,
 * and only calls that are made together ask once.
 *
 * @module
 */
import { env as bindings, waitUntil } from "cloudflare:workers";
import { redirectWarnings, type Warn } from "../../../adapters/kit/warnings.ts";
import type { Broker } from "../../../src/broker.ts";
import { NotSupportedError } from "../../../src/errors.ts";
import type { DrainFunction } from "../../../src/partitions/drains.ts";
import type { Platform } from "../../../src/platform.ts";
import { Producer } from "../../../src/producer/producer.ts";
import { type DrainReport, hostedDrain } from "../../../src/worker/drain/drain.ts";
import { type InvocationOptions, Invocations } from "../../cloudflare/invocations.ts";
import { DurableObjectBroker } from "../../cloudflare/objects/queue/remote_broker.ts";
import type { InvocationContext, ObjectNamespace } from "../../cloudflare/types.ts";
import { consoleLog, harmless } from "../../platform/cloudflare/console_log.ts";
import { onlyBindings } from "../../platform/cloudflare/env_context.ts";
import { workersLimits } from "../../platform/cloudflare/limits.ts";
import { asBrokerCall } from "../../platform/cloudflare/request_meter.ts";
import { AsyncResource } from "../../platform/shared/async_context.ts";
import { DRAIN_MS, type Host, type HostDrainOptions } from "../host.ts";
import type { Settings, Variables } from "../options/options.ts";
import { objectPrefix, variablesIn } from "../options/partitions.ts";
import { brokerWarnings } from "../warnings/broker.ts";

/** Cloudflare ends an invocation 30 seconds after its response. */
const BACKGROUND_MS = 25_000;
/** The share of an invocation's requests for a drain in the background. The route has the rest. */
const BACKGROUND_SHARE = 0.6;

/** The producer calls that are made with no `await` between them, and so share a connection. */
interface SharedCalls {
  readonly producer: Promise<Producer>;
  readonly calls: Promise<unknown>[];
}

/** Opens the broker that a URL names, or else the one that the variables name. */
export type ConnectUrl = (
  url: string | undefined,
  env: Variables,
  platform: Platform,
  warn: Warn,
) => Promise<Broker>;

export interface WorkersHost extends Host {
  readonly settings: Settings;
  readonly options: InvocationOptions;
}

export const env = bindings as Variables;
export const ctx: InvocationContext = { waitUntil };

/** @param Serving makes the platforms and writes the log. A rehearsal has its own. */
export function workersHost(
  settings: Settings,
  connectUrl: ConnectUrl,
  Serving: new (options: InvocationOptions) => Invocations = Invocations,
): WorkersHost {
  const { plan, hasWorker } = settings;
  const definition = () => settings.worker(env);
  const options = {
    definition,
    plan,
    log: harmless(settings.log ?? consoleLog),
    broker: (platform: Platform) => connect(settings, platform, connectUrl),
  };
  const invocations = new Serving(options);
  const withPorts: Host["withPorts"] = (work) => {
    const platform = invocations.platform(ctx, "request");
    return asBrokerCall(() => invocations.withBroker(platform, (broker) => work({ broker, platform })));
  };
  const drainNow = (
    given: HostDrainOptions = {},
    via: DrainFunction = hostedDrain,
    isBackground = false,
  ): Promise<DrainReport> => {
    const budget = { ...settings.budget, ...given.budget, maxTime: given.budget?.maxTime ?? DRAIN_MS };
    return withPorts(async (ports) => {
      const worker = definition();
      const drain = (): ReturnType<typeof via> =>
        via(worker, { ...given, ...ports, budget }, { isBackground });
      // Without `nodejs_compat`, the loop cannot leave the request's context for each handler. So the whole
      // drain leaves it.
      return AsyncResource ? drain() : (await onlyBindings())(drain);
    });
  };

  let shared: SharedCalls | undefined;
  /** Opens a connection that closes when all of its calls have ended. */
  const share = (): SharedCalls => {
    const calls: Promise<unknown>[] = [];
    const { promise: producer, resolve, reject } = Promise.withResolvers<Producer>();
    // Connecting takes at least the microtask below, so the list is complete by then.
    withPorts(async (ports) => {
      resolve(new Producer({ ...ports, log: settings.log, requestTimeoutMs: settings.requestTimeoutMs }));
      await Promise.allSettled(calls);
      if (hasWorker && drainsOf(settings) === undefined)
        ports.platform.keepAlive(invocations.addSchedules(ports.platform));
    }).catch(reject);
    // A later call may belong to another invocation. This comes last: loading a Node module runs microtasks.
    queueMicrotask(() => (shared = undefined));
    return { producer, calls };
  };

  return {
    settings,
    options,
    env,
    platform: () => invocations.platform(ctx, "request"),
    waitUntil(work) {
      waitUntil(work);
      return true;
    },
    needsWake: () => namespaceOf(settings) === undefined,
    produce(work) {
      shared ??= share();
      const call = shared.producer.then((producer) => asBrokerCall(() => work(producer)));
      shared.calls.push(call);
      return call;
    },
    withPorts,
    drain: drainNow,
    async drainInBackground({ budget = {}, queues }, via) {
      // The objects run their jobs themselves.
      if (namespaceOf(settings) !== undefined) return;
      const share = Math.floor(workersLimits(plan, "request").requests * BACKGROUND_SHARE);
      const { maxTime = BACKGROUND_MS, maxRequests = share } = budget;
      await drainNow({ budget: { ...budget, maxTime, maxRequests }, queues }, via, true);
    },
    async scheduled(event, via = hostedDrain) {
      const platform = invocations.platform(ctx, "cron");
      if (namespaceOf(settings) !== undefined) return await invocations.addSchedules(platform);
      const report = await invocations.withBroker(platform, (broker) =>
        via(definition(), { broker, platform, budget: settings.budget }, { countsLeft: false }),
      );
      invocations.log("info", "Drained", {
        cron: event?.cron ?? "",
        partition: settings.partition,
        ...report,
      });
    },
    async start() {
      throw new NotSupportedError("A Worker cannot run a long-lived worker. Use QueueObject or scheduled");
    },
    async close() {},
  };
}

/** Returns the binding of the queues' objects, unless another broker is named. */
export function namespaceOf({ broker, partition }: Settings): ObjectNamespace | undefined {
  const isOther = partition === undefined ? broker || env.EDDY_BROKER : objectPrefix(broker) === undefined;
  return isOther ? undefined : (bindings as { EDDY_QUEUE?: ObjectNamespace }).EDDY_QUEUE;
}

/** Returns the binding of the objects that drain another broker. Queues in objects need none. */
export function drainsOf(settings: Settings): ObjectNamespace | undefined {
  const { EDDY_DRAINS } = bindings as { EDDY_DRAINS?: ObjectNamespace };
  return EDDY_DRAINS && namespaceOf(settings) === undefined ? EDDY_DRAINS : undefined;
}

async function connect(settings: Settings, platform: Platform, connectUrl: ConnectUrl): Promise<Broker> {
  const { broker } = settings;
  const warn = brokerWarnings(settings, [settings.log]);
  if (typeof broker === "function") return redirectWarnings(await broker(env, platform), warn);
  const namespace = namespaceOf(settings);
  if (namespace === undefined)
    return await connectUrl(broker, variablesIn(settings.partition, env), platform, warn);
  return new DurableObjectBroker({ namespace, objectName: (queue) => (objectPrefix(broker) ?? "") + queue });
}
