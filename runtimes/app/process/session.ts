/**
 * The work of one `createJobs` in a process, from its first use until it is closed.
 *
 * @module
 */
import type { Broker } from "../../../src/broker.ts";
import type { WorkerDefinition } from "../../../src/define/worker.ts";
import { EnqueueError, isEddyError } from "../../../src/errors.ts";
import { WorkerHistory, type WorkerWithHistory } from "../../../src/http/history/in_memory.ts";
import type { DrainFunction } from "../../../src/partitions/drains.ts";
import type { Platform } from "../../../src/platform.ts";
import { Producer } from "../../../src/producer/producer.ts";
import { type DrainReport, type HostOptions, hostedDrain } from "../../../src/worker/drain/drain.ts";
import type { CheckedBudget } from "../../../src/worker/drain/options.ts";
import { launchWorker, type RunningWorker } from "../../../src/worker/worker.ts";
import { hostVariable } from "../../platform/process/deployment.ts";
import { DRAIN_MS, type HostDrainOptions } from "../host.ts";
import type { Settings } from "../options/options.ts";
import { BackgroundDrains } from "./background_drains.ts";
import { commandHooks } from "./command_hooks.ts";
import type { SharedConnection } from "./connections.ts";

export class Session {
  readonly ports: { readonly broker: Broker; readonly platform: Platform };
  /** Ends drains and streams. */
  readonly stopping: AbortSignal;
  producer: Producer;
  /** The long-lived worker, once it has started. */
  running: RunningWorker | undefined;
  /** The last worker, if an error has ended it. */
  failed: RunningWorker | undefined;
  readonly #connection: SharedConnection;
  readonly #definition: () => WorkerDefinition;
  readonly #costs: CheckedBudget;
  readonly #newProducer: () => Producer;
  /** The background drains, by the queues that they drain. */
  readonly #background = new Map<string, BackgroundDrains>();
  readonly #stop = new AbortController();
  readonly #drains = new Set<Promise<DrainReport>>();
  /** The producer's pending calls, each with its `onClose`. */
  readonly #calls = new Map<Promise<unknown>, (() => void) | undefined>();
  #starting: Promise<RunningWorker> | undefined;

  constructor(
    connection: SharedConnection,
    platform: Platform,
    definition: () => WorkerDefinition,
    { budget, log, requestTimeoutMs }: Settings,
  ) {
    this.#connection = connection;
    this.#definition = definition;
    this.#costs = budget;
    this.#newProducer = () => new Producer({ ...this.ports, log, requestTimeoutMs });
    this.ports = { broker: connection.broker, platform };
    this.producer = this.#newProducer();
    const { server } = commandHooks();
    this.stopping = server ? AbortSignal.any([this.#stop.signal, server.stopping]) : this.#stop.signal;
  }

  async produce<T>(work: (producer: Producer) => Promise<T>, onClose?: () => void): Promise<T> {
    const call = work(this.producer);
    this.#calls.set(call, onClose);
    try {
      return await call;
    } catch (error) {
      const cause = error instanceof EnqueueError ? error.cause : error;
      if (isEddyError(cause) && cause.code === "broker-refused") this.reopen();
      throw error;
    } finally {
      this.#calls.delete(call);
    }
  }

  /**
   * Call when a refusal has been reported. A queue that has seen the broker lose data refuses all further
   * calls. Opening it again checks the broker anew, so a cause that remains is still refused.
   */
  reopen(): void {
    this.producer = this.#newProducer();
  }

  async drain(
    options: HostDrainOptions,
    hostOptions: HostOptions = {},
    via: DrainFunction = hostedDrain,
  ): Promise<DrainReport> {
    const isOnDeploy = hostVariable("DENO_TIMELINE") !== undefined;
    const definition = isOnDeploy ? withQuickStop(this.#definition()) : this.#definition();
    const budget = { ...this.#costs, ...options.budget, maxTime: options.budget?.maxTime ?? DRAIN_MS };
    const signal = options.signal ? AbortSignal.any([options.signal, this.stopping]) : this.stopping;
    // On other hosts the app handles the stop signals. A listener here would keep its server from ending.
    const forget = isOnDeploy ? this.ports.platform.onStop((reason) => this.#stop.abort(reason)) : undefined;
    const draining = via(definition, { ...options, ...this.ports, budget, signal }, hostOptions);
    this.#drains.add(draining);
    try {
      return await draining;
    } finally {
      this.#drains.delete(draining);
      forget?.();
    }
  }

  async drainInBackground({ budget, queues }: HostDrainOptions, via?: DrainFunction): Promise<void> {
    const names = queues ?? this.#definition().queues.map(({ handler }) => handler.queue.name);
    const key = [...new Set(names)].sort().join();
    const shared = this.#background.get(key) ?? new BackgroundDrains(() => this.ports.platform.now());
    this.#background.set(key, shared);
    await shared.request(budget?.maxTime ?? DRAIN_MS, async (maxTime, onStart) => {
      if (this.stopping.aborted || this.running !== undefined) return;
      const hostOptions = { onStart, countsLeft: false, isBackground: true };
      await this.drain({ budget: { ...budget, maxTime }, queues }, hostOptions, via);
    });
  }

  async start(definition: WorkerDefinition): Promise<RunningWorker> {
    const { workers } = this.#connection;
    const names = definition.queues.map(({ handler }) => handler.queue.name);
    const replaced = names.map((name) => stop(workers.get(name), "it was started again"));
    const starting = Promise.all(replaced).then(() => launchWorker(definition, this.ports));
    for (const name of names) workers.set(name, starting);
    this.#starting = starting;
    const worker = await starting;
    // The history starts now, because the API is only created at its first request, maybe hours later.
    const running: WorkerWithHistory = { ...worker, history: new WorkerHistory({ worker, ...this.ports }) };
    this.running = running;
    this.failed = undefined;
    void Promise.allSettled([running.done]).then(([{ status }]) => {
      if (this.running !== running) return;
      this.running = undefined;
      if (status === "rejected") this.failed = running;
    });
    return running;
  }

  async close(): Promise<void> {
    const reason = "the jobs were closed";
    this.#stop.abort(reason);
    await Promise.allSettled([...this.#drains, stop(this.#starting, reason)]);
    for (const onClose of this.#calls.values()) onClose?.();
    await Promise.allSettled(this.#calls.keys());
    await this.#connection.release();
  }
}

/** Returns a worker that stops within 4 seconds. Deno Deploy sends SIGKILL 5 seconds after SIGINT. */
function withQuickStop(definition: WorkerDefinition): WorkerDefinition {
  return {
    ...definition,
    graceMs: Math.min(definition.graceMs, 2_000),
    abortWaitMs: Math.min(definition.abortWaitMs, 500),
    settleWaitMs: Math.min(definition.settleWaitMs, 1_500),
  };
}

/** Never rejects: the caller of `start` has the worker's errors. */
async function stop(worker: Promise<RunningWorker> | undefined, reason: string): Promise<void> {
  await worker?.then((running) => running.stop(reason)).catch(() => {});
}
