/**
 * The broker of an object that drains its own queue. It adds two things to SQLite in an object.
 *
 * Before each claim it gives the event loop a tick. SQL is synchronous, and handlers may be, too. Otherwise
 * no enqueue would be served and no timer would fire until the queue is empty.
 *
 * After each claim it waits until the claim is on disk. Otherwise a job that crashes the object at once would
 * undo its own claim, never use up an attempt, and crash the object forever. It waits after verdicts too,
 * because such a job would undo the release of the jobs beside it, and take them along.
 *
 * @module
 */
import { wrapQueue } from "../../../../adapters/kit/wrap_queue.ts";
import { OBJECT_BROKER } from "../../../../adapters/sqlite/connection/durable_object_driver.ts";
import type { Broker, BrokerQueue, Capability, QueueSettings } from "../../../../src/broker.ts";

/** Resolves in the next tick of the event loop. The timer counts as I/O, so the clock moves. */
export function tick(): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, 0));
}

/** A broker that lets others work before each claim, and returns jobs once their claim is on disk. */
export class DrainingBroker implements Broker {
  readonly name = OBJECT_BROKER;
  readonly capabilities: ReadonlySet<Capability>;
  readonly #broker: Broker;
  readonly #confirm: () => Promise<void>;
  readonly #signalled: () => void;

  /**
   * @param confirm resolves when everything written so far is on disk.
   * @param signalled is called when a handler has woken its own job. The drain may have ended by then.
   */
  constructor(broker: Broker, confirm: () => Promise<void>, signalled: () => void = () => {}) {
    this.capabilities = broker.capabilities;
    this.#broker = broker;
    this.#confirm = confirm;
    this.#signalled = signalled;
  }

  get requests(): number {
    return this.#broker.requests;
  }

  queue(name: string, settings: QueueSettings): BrokerQueue {
    return wrapQueue(this.#broker.queue(name, settings), (queue) => ({
      claim: async (request) => {
        await tick();
        const reply = await queue.claim(request);
        if (reply.deliveries.length > 0) await this.#confirm();
        return reply;
      },
      exchange: async (request) => {
        await tick();
        const reply = await queue.exchange(request);
        if (request.settle.length > 0 || reply.claimed?.deliveries.length) await this.#confirm();
        return reply;
      },
      signal: (...args) => queue.signal(...args).finally(this.#signalled),
    }));
  }

  close(): Promise<void> {
    return this.#broker.close();
  }
}
