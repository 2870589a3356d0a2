/**
 * The queues that an HTTP app serves.
 *
 * @module
 */

import {
  type Broker,
  type BrokerQueue,
  isQueueName,
  QUEUE_NAME_HELP,
  type QueueRules,
  type QueueSettings,
} from "../broker.ts";
import { defaultSettings, type QueueDefinition, queue } from "../define/queue.ts";
import type { WorkerDefinition } from "../define/worker.ts";
import type { ControlTarget } from "../job/control_target.ts";
import { seenBy } from "../job/customers.ts";
import { JobEnds } from "../job/ends/job_ends.ts";
import type { Platform } from "../platform.ts";
import type { DiagnosedApp } from "../worker/diagnosis/diagnose_queues.ts";
import { describeUnhandled, isIdle } from "../worker/diagnosis/unhandled_schedules.ts";
import { hasHistory, LATE_MS, type QueueReading, readQueue } from "../worker/history/activity.ts";
import { allQueueNames, assertHasWorkflows } from "../workflow/list/list.ts";
import { type QueueSearch, type SearchCache, searchQueues } from "./monitoring/undeclared_queues.ts";
import { Refusal } from "./request.ts";

/** The longest wait for a broker that may be down, in milliseconds. */
const PROBE_TIMEOUT_MS = 2_000;

/**
 * Finds queues by name, and opens each once. It knows the queues of a worker's definition, and the broker's
 * others. Without a definition, every valid name is a queue of JSON bodies.
 */
export class QueueRegistry {
  readonly #definition: WorkerDefinition | undefined;
  readonly broker: Broker;
  readonly #opened = new Map<string, Promise<BrokerQueue>>();
  readonly #platform: Platform;
  /** True if the app ends with its request, as on Cloudflare Workers. */
  readonly #isShortLived: boolean;
  readonly #searches: SearchCache;
  #searching: Promise<QueueSearch> | undefined;
  /** True for a command that calls the routes in its own process, where no proxy ends a long request. */
  readonly callerCanWait: boolean = false;
  /** Why the worker beside the app has ended. */
  workerError: string | undefined;
  brokerErrorOf: ((queue: string) => string | undefined) | undefined;

  /** @param searches is passed by a server that creates an app for each request. */
  constructor(
    definition: WorkerDefinition | undefined,
    broker: Broker,
    platform: Platform,
    searches?: SearchCache,
  ) {
    this.#definition = definition;
    this.broker = broker;
    this.#platform = platform;
    this.#isShortLived = searches !== undefined || Number.isFinite(platform.limits.requests);
    this.#searches = searches ?? {};
  }

  get app(): DiagnosedApp {
    const { broker, workerError, brokerErrorOf } = this;
    return { broker, platform: this.#platform, definition: this.#definition, workerError, brokerErrorOf };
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
  async undeclared(): Promise<QueueSearch> {
    const { last } = this.#searches;
    if (last !== undefined && this.#platform.now() < last.expiresAt) return last;
    // Open these again, in case a queue was deleted and created anew since the last search.
    for (const name of last?.names ?? []) this.#opened.delete(name);
    const searching = this.#searching ?? searchQueues(this.app, last?.names);
    if (!this.#isShortLived) this.#searching = searching;
    this.#searches.last = await searching.finally(() => (this.#searching = undefined));
    return this.#searches.last;
  }

  /** False if undeclared queues are only counted. A Worker's tokens give no access to another app's jobs. */
  get servesUndeclared(): boolean {
    return !this.#isShortLived;
  }

  async #servedUndeclared(): Promise<readonly string[]> {
    return this.servesUndeclared ? (await this.undeclared()).names : [];
  }

  /** Call after a change of a queue. Otherwise its next sizes could be a minute old. */
  changed(name: string): void {
    const { last } = this.#searches;
    if (last?.names.includes(name)) this.#searches.last = { ...last, readings: new Map() };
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
    const isUndeclared = !this.names.includes(name) && (await this.#servedUndeclared()).includes(name);
    return isUndeclared ? queue(name) : this.define(name);
  }

  /**
   * Returns a queue of the broker to read or change, open. Refuses unknown names with 404.
   *
   * @throws {BrokerError} when it cannot be opened. The next call tries again.
   */
  async open(name: string): Promise<BrokerQueue> {
    return await this.#openOnce(await this.find(name));
  }

  async #openOnce(definition: QueueDefinition): Promise<BrokerQueue> {
    const { name } = definition;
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

  /** Like {@linkcode QueueRegistry.open}, and says whether it has a workflow. A customer sees only a part. */
  async target(name: string, customer?: string): Promise<ControlTarget> {
    const known = this.#definition?.queues.find((one) => one.handler.queue.name === name);
    const isWorkflow = known && known.handler.workflow !== undefined;
    const [broker, platform, opened] = [this.broker, this.#platform, await this.open(name)];
    const keepDone = known && !isWorkflow && (known.options.keepDone ?? false);
    const ends = new JobEnds({ queue: opened, platform, keepDone, customer });
    return { broker, queue: seenBy(customer, broker, opened), platform, isWorkflow, ends };
  }

  /** Returns the named queue, or else all that may have a workflow. `withPlain` adds the worker's others. */
  async workflows(named: string | undefined, withPlain = false): Promise<ControlTarget[]> {
    assertHasWorkflows(this.broker);
    const own = this.#definition?.queues.flatMap(({ handler }) =>
      handler.workflow || withPlain ? handler.queue.name : [],
    );
    const undeclared = async (): Promise<readonly string[]> =>
      own ? this.#servedUndeclared() : allQueueNames(this.broker);
    const names = named === undefined ? [...(own ?? []), ...(await undeclared())] : [named];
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
    return await this.#read(this.define(name));
  }

  /** Like {@linkcode QueueRegistry.read}, for a queue that this search has found. */
  async readUndeclared(name: string, { readings }: QueueSearch): Promise<QueueReading> {
    const reading = readings.get(name) ?? (await this.#readWithSchedules(queue(name)));
    readings.set(name, reading);
    return reading;
  }

  /** Adds the schedules that nobody handles. Skips that request if a recent job shows that a worker runs. */
  async #readWithSchedules(definition: QueueDefinition): Promise<QueueReading> {
    const reading = await this.#read(definition);
    if (!isIdle(reading) || this.#platform.wallNow() - (reading.lastAt ?? 0) < LATE_MS) return reading;
    const opened = await this.#openOnce(definition);
    return { ...reading, unhandledSchedules: await describeUnhandled(opened, this.#platform) };
  }

  async #read(definition: QueueDefinition): Promise<QueueReading> {
    // A short-lived app would pay for opening the queue with every poll.
    const unopened = this.#isShortLived && this.#unopened(definition);
    const queue = unopened && hasHistory(this.broker, unopened) ? unopened : await this.#openOnce(definition);
    return await readQueue(this.broker, queue);
  }

  /** True if the worker's first or last queue can be opened now. Tries two, because one may be damaged. */
  async isBrokerUp(): Promise<boolean> {
    const opening = this.names
      .filter((_, index, all) => index === 0 || index === all.length - 1)
      .map((name) => this.#open(this.define(name), { requestTimeoutMs: PROBE_TIMEOUT_MS }));
    return await Promise.any(opening).then(Boolean, () => false);
  }

  /** Gives a queue other rules, as a worker does when it opens the queue. Refuses unknown names with 404. */
  async setRules(name: string, rules: QueueRules): Promise<void> {
    await this.#open(await this.find(name), { rules, create: true });
  }

  async #open(definition: QueueDefinition, changes?: Partial<QueueSettings>): Promise<BrokerQueue> {
    const opened = this.#unopened(definition, changes);
    await opened.open();
    return opened;
  }

  #unopened(definition: QueueDefinition, changes?: Partial<QueueSettings>): BrokerQueue {
    const known = this.#definition?.queues.find((one) => one.handler.queue === definition);
    const settings = defaultSettings(definition, known?.options.settings);
    const ofOther = this.#definition && !known && { create: false };
    return this.broker.queue(definition.name, { ...settings, rules: undefined, ...ofOther, ...changes });
  }
}
