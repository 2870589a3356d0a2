/**
 * The queues that an HTTP app serves.
 *
 * @module
 */

import { type Broker, type BrokerQueue, isQueueName, QUEUE_NAME_HELP, type QueueRules } from "../broker.ts";
import { defaultSettings, type QueueDefinition, queue } from "../define/queue.ts";
import type { WorkerDefinition } from "../define/worker.ts";
import type { ControlTarget } from "../job/control_target.ts";
import type { Platform } from "../platform.ts";
import type { DiagnosedApp } from "../worker/diagnosis/diagnose_queues.ts";
import { hasHistory, type QueueReading, readQueue } from "../worker/history/activity.ts";
import { allQueueNames, assertHasWorkflows } from "../workflow/list/list.ts";
import type { OtherQueue } from "./other_queues.ts";
import { Refusal } from "./request.ts";

/**
 * Finds queues by name, and opens each once. It knows the queues of a worker's definition. `ProcessRegistry`
 * adds the broker's others. Without a definition, every valid name is a queue of JSON bodies.
 */
export class QueueRegistry {
  readonly #definition: WorkerDefinition | undefined;
  readonly broker: Broker;
  readonly #opened = new Map<string, Promise<BrokerQueue>>();
  readonly #platform: Platform;
  /** True if the app ends with its request, as on Cloudflare Workers. */
  readonly #isShortLived: boolean;

  constructor(definition: WorkerDefinition | undefined, broker: Broker, platform: Platform) {
    this.#definition = definition;
    this.broker = broker;
    this.#platform = platform;
    this.#isShortLived = Number.isFinite(platform.limits.requests);
  }

  get app(): DiagnosedApp {
    return { broker: this.broker, platform: this.#platform, definition: this.#definition };
  }

  /** The names of the queues that the worker declares. */
  get names(): readonly string[] {
    return this.#definition?.queues.map((known) => known.handler.queue.name) ?? [];
  }

  /** Returns the names of the schedules that the worker declares. Undefined if that is not known. */
  schedulesOf(queue: string): readonly string[] | undefined {
    return this.schedules?.namesOf(queue);
  }

  get schedules(): WorkerDefinition["schedules"] {
    return this.#definition?.schedules;
  }

  /** Returns the queues that only the broker knows. They and their sizes may be a minute old. */
  async others(): Promise<readonly OtherQueue[]> {
    return [];
  }

  /** Returns the definition of a queue that takes jobs. Refuses others with 404. */
  define(name: string): QueueDefinition {
    const known = this.#definition?.queues.find((one) => one.handler.queue.name === name);
    if (known !== undefined) return known.handler.queue;
    if (this.#definition !== undefined) {
      const message = `The queue is unknown. Use one of ${this.names.join(", ")}`;
      throw new Refusal(404, "unknown-queue", message, { queues: this.names });
    }
    if (isQueueName(name)) return queue(name);
    throw new Refusal(404, "unknown-queue", `The queue's name is invalid: expected ${QUEUE_NAME_HELP}`);
  }

  /** Returns the definition of a queue to read or change: the worker's, or one that only the broker knows. */
  async find(name: string): Promise<QueueDefinition> {
    return this.define(name);
  }

  /**
   * Returns a queue of the broker to read or change, open. Refuses unknown names with 404.
   *
   * @throws {BrokerError} when it cannot be opened. The next call tries again.
   */
  async open(name: string): Promise<BrokerQueue> {
    const definition = this.define(name);
    const known = this.#opened.get(name);
    if (known !== undefined) return await known;
    const opening = this.#open(definition);
    this.#opened.set(name, opening);
    try {
      return await opening;
    } catch (error) {
      this.#opened.delete(name);
      throw error;
    }
  }

  /** Like {@linkcode QueueRegistry.open}, and says whether the queue has a workflow. */
  async target(name: string): Promise<ControlTarget> {
    const known = this.#definition?.queues.find((one) => one.handler.queue.name === name);
    const isWorkflow = known && known.handler.workflow !== undefined;
    return { broker: this.broker, queue: await this.open(name), platform: this.#platform, isWorkflow };
  }

  /** Returns the named queue, or else all that may have a workflow. `withPlain` adds the worker's others. */
  async workflows(named: string | undefined, withPlain = false): Promise<ControlTarget[]> {
    assertHasWorkflows(this.broker);
    const own = this.#definition?.queues.flatMap(({ handler }) =>
      handler.workflow || withPlain ? handler.queue.name : [],
    );
    const others = async (): Promise<readonly string[]> =>
      own ? (await this.others()).map(({ queue }) => queue.name) : allQueueNames(this.broker);
    const names = named === undefined ? [...(own ?? []), ...(await others())] : [named];
    return Promise.all(names.map((name) => this.target(name)));
  }

  /** True if {@linkcode QueueRegistry.open} would not ask the broker for this queue of the worker. */
  isOpen(name: string): boolean {
    return this.#opened.has(name);
  }

  /** False if the worker has turned the history off. Older entries in the store are ignored then. */
  get showsHistory(): boolean {
    return this.#definition?.history !== false;
  }

  /** True if the store has a history of this queue to show. Refuses unknown names with 404. */
  hasHistory(name: string): boolean {
    const queue = this.#unopened(this.define(name));
    return this.showsHistory && hasHistory(this.broker, queue);
  }

  /** Returns the sizes and the history of a queue that takes jobs. */
  async read(name: string): Promise<QueueReading> {
    // A short-lived app would pay for opening the queue with every poll.
    const unopened = this.#isShortLived && this.#unopened(this.define(name));
    const queue = unopened && hasHistory(this.broker, unopened) ? unopened : await this.open(name);
    return await readQueue(this.broker, queue);
  }

  /** Gives a queue other rules, as a worker does when it opens the queue. Refuses unknown names with 404. */
  async setRules(name: string, rules: QueueRules): Promise<void> {
    await this.#open(await this.find(name), rules);
  }

  async #open(definition: QueueDefinition, rules?: QueueRules): Promise<BrokerQueue> {
    const opened = this.#unopened(definition, rules);
    await opened.open();
    return opened;
  }

  #unopened(definition: QueueDefinition, rules?: QueueRules): BrokerQueue {
    const known = this.#definition?.queues.find((one) => one.handler.queue === definition);
    const settings = defaultSettings(definition, known?.options.settings);
    return this.broker.queue(definition.name, { ...settings, rules });
  }
}
