/**
 * The queues of an app in a process.
 *
 * @module
 */
import type { Broker, BrokerQueue } from "../broker.ts";
import { type QueueDefinition, queue } from "../define/queue.ts";
import type { WorkerDefinition } from "../define/worker.ts";
import { shownReason } from "../errors.ts";
import type { Platform } from "../platform.ts";
import type { DiagnosedApp } from "../worker/diagnosis/diagnose_queues.ts";
import type { RunningWorker } from "../worker/worker.ts";
import { type OtherQueue, OtherQueues } from "./other_queues.ts";
import { QueueRegistry } from "./registry.ts";

/** Also knows the queues that the broker has and the worker does not declare. */
export class ProcessRegistry extends QueueRegistry {
  readonly #others: OtherQueues | undefined;
  #workerError: string | undefined;

  constructor(
    definition: WorkerDefinition | undefined,
    broker: Broker,
    platform: Platform,
    worker?: RunningWorker,
  ) {
    super(definition, broker, platform);
    this.#others = definition && new OtherQueues(broker, platform, this.names);
    worker?.done.catch((error: unknown) => (this.#workerError = shownReason(error)));
  }

  override get app(): DiagnosedApp {
    return { ...super.app, workerError: this.#workerError };
  }

  override async others(): Promise<readonly OtherQueue[]> {
    return (await this.#others?.all()) ?? [];
  }

  /** Notes that a queue was changed, so that its next sizes are not old. */
  changed(name: string): void {
    if (!this.names.includes(name)) this.#others?.forget();
  }

  override async find(name: string): Promise<QueueDefinition> {
    return (await this.#other(name)) === undefined ? this.define(name) : queue(name);
  }

  override async open(name: string): Promise<BrokerQueue> {
    return (await this.#other(name)) ?? (await super.open(name));
  }

  async #other(name: string): Promise<BrokerQueue | undefined> {
    if (this.names.includes(name)) return undefined;
    return (await this.others()).find((one) => one.queue.name === name)?.queue;
  }
}
