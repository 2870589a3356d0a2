/**
 * The queues that the broker has and the worker does not declare, such as one that was renamed.
 *
 * @module
 */

import type { Broker, BrokerQueue } from "../broker.ts";
import { defaultSettings, queue } from "../define/queue.ts";
import { isUsersQueue } from "../diagnostics.ts";
import type { Platform } from "../platform.ts";
import { type QueueReading, readQueue } from "../worker/history/activity.ts";

/** How often the broker is asked, in milliseconds. Some brokers search all of their keys for the list. */
const ASK_EVERY_MS = 60_000;

/** The longest time that a request for the list may take, in milliseconds. */
const LIST_TIMEOUT_MS = 10_000;

/** The most queues that are found, because each needs a request for its sizes. */
const MOST = 100;

export interface OtherQueue extends QueueReading {
  readonly queue: BrokerQueue;
}

/** Finds these queues, and remembers them for a minute. */
export class OtherQueues {
  readonly #broker: Broker;
  readonly #platform: Pick<Platform, "now" | "limits">;
  readonly #declared: readonly string[];
  #askedAt = Number.NEGATIVE_INFINITY;
  #found: Promise<readonly OtherQueue[]> = Promise.resolve([]);

  constructor(broker: Broker, platform: Pick<Platform, "now" | "limits">, declared: readonly string[]) {
    this.#broker = broker;
    this.#platform = platform;
    this.#declared = declared;
  }

  /** Returns the queues. If the broker fails, they are those of the last time. Never rejects. */
  async all(): Promise<readonly OtherQueue[]> {
    const now = this.#platform.now();
    if (now - this.#askedAt >= ASK_EVERY_MS) {
      this.#askedAt = now;
      const former = this.#found;
      // The requests for the worker's own queues report what is wrong.
      this.#found = this.#ask().catch(() => former);
    }
    return await this.#found;
  }

  /** Asks the broker anew the next time. */
  forget(): void {
    this.#askedAt = Number.NEGATIVE_INFINITY;
  }

  async #ask(): Promise<readonly OtherQueue[]> {
    // An invocation of a Worker has few requests, and remembers nothing for the next one.
    if (this.#platform.limits.requests !== Number.POSITIVE_INFINITY) return [];
    const names = (await this.#broker.queues?.(LIST_TIMEOUT_MS)) ?? [];
    const others = names.filter((name) => isUsersQueue(name) && !this.#declared.includes(name));
    return await Promise.all(
      others.slice(0, MOST).map(async (name) => {
        const opened = this.#broker.queue(name, { ...defaultSettings(queue(name)), create: false });
        await opened.open();
        return { queue: opened, ...(await readQueue(this.#broker, opened)) };
      }),
    );
  }
}
