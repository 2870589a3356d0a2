/**
 * Keeps the queues that a producer has opened.
 *
 * @module
 */
import type { Broker, BrokerQueue } from "../broker.ts";
import type { QueueName } from "../define/enqueue_options.ts";
import { defaultSettings } from "../define/queue.ts";
import { BrokerRefusedError } from "../errors.ts";
import type { Platform } from "../platform.ts";
import { isPromise, withDeadline } from "../util/async.ts";

interface OpenQueuesOptions {
  readonly broker: Broker;
  readonly platform: Platform;
  readonly requestTimeoutMs: number;
  /** True if a missing queue is created. */
  readonly create: boolean;
}

/** Opens each queue when it is first used. */
export class OpenQueues {
  readonly #options: OpenQueuesOptions;
  readonly #queues = new Map<string, Promise<BrokerQueue>>();
  #hasOpened = false;

  constructor(options: OpenQueuesOptions) {
    this.#options = options;
  }

  get(definition: QueueName): Promise<BrokerQueue> {
    const { name, dedupeWindowMs } = definition;
    // A handle keeps the window that it was opened with, and two definitions of a name may differ in that.
    const handle = `${name} ${dedupeWindowMs}`;
    const known = this.#queues.get(handle);
    if (known !== undefined) return known;
    const { broker, requestTimeoutMs, create } = this.#options;
    const forget = (): void => {
      if (this.#queues.get(handle) === opening) this.#queues.delete(handle);
    };
    const settings = { ...defaultSettings(definition), requestTimeoutMs, create };
    // A handle that has seen its queue vanish refuses every call. A new one asks the broker again.
    const queue = noticingRefusals(broker.queue(name, settings), forget);
    // Some brokers create a queue with the first enqueue, which saves a request.
    const opening = create && queue.opensOnEnqueue === true ? Promise.resolve(queue) : this.#open(queue);
    this.#queues.set(handle, opening);
    // If opening fails, the next call tries again.
    opening.catch(forget);
    return opening;
  }

  async #open(queue: BrokerQueue): Promise<BrokerQueue> {
    const { broker, platform, requestTimeoutMs } = this.#options;
    const startedAt = platform.now();
    const opening = queue.open().catch((error: unknown) => {
      // A broker that worked and is now silent may only need a new connection, which the second try gets.
      if (!this.#hasOpened || platform.now() - startedAt < requestTimeoutMs / 2) throw error;
      return queue.open();
    });
    // Opening may take several requests.
    await withDeadline(platform, requestTimeoutMs * 4, broker.name, "open", opening);
    this.#hasOpened = true;
    return queue;
  }
}

/** Returns the same queue, but `onRefusal` is called when the broker refuses one of its calls. */
function noticingRefusals(queue: BrokerQueue, onRefusal: () => void): BrokerQueue {
  const notice = (error: unknown): void => {
    if (error instanceof BrokerRefusedError) onRefusal();
  };
  // A proxy of the queue itself could not replace the methods of a frozen one.
  return new Proxy(Object.create(queue) as BrokerQueue, {
    get(_, name): unknown {
      const member: unknown = Reflect.get(queue, name);
      if (typeof member !== "function") return member;
      return (...args: unknown[]): unknown => {
        const reply: unknown = member.apply(queue, args);
        if (isPromise(reply)) reply.then(undefined, notice);
        return reply;
      };
    },
  });
}
