/**
 * The connection that all subscriptions of a broker share. It closes with the last of them.
 *
 * @module
 */
import { BrokerError } from "../../kit/core.ts";
import type { RedisClient, WatchOptions } from "../connection/transport.ts";
import { PING, passOnNews } from "../delivery/watch.ts";
import type { Endpoint } from "./options.ts";
import { RedisSocket } from "./socket.ts";

export class Subscriber {
  readonly socket: RedisSocket;
  readonly #client: RedisClient;
  readonly #timeoutMs: number;
  readonly #watches = new Set<WatchOptions>();
  /** The number of subscriptions that Redis has not confirmed yet. */
  #opening = 0;
  #silenceTimer: ReturnType<typeof setTimeout> | undefined;

  /** @param client publishes the message that tests a silent connection. */
  constructor(endpoint: Endpoint, client: RedisClient, timeoutMs: number) {
    this.#client = client;
    this.#timeoutMs = timeoutMs;
    this.socket = new RedisSocket(endpoint, timeoutMs, () => this.#end("the connection was lost"));
  }

  async subscribe(watch: WatchOptions, timeoutMs: number): Promise<() => void> {
    let isClosed = false;
    const listener = (text: string): void => {
      this.#waitForMore();
      if (!isClosed) passOnNews(text, watch);
    };
    this.#opening += 1;
    try {
      await this.socket.request("watch", timeoutMs, (client) => client.subscribe(watch.channel, listener));
      if (!this.socket.isUsable) throw ended("the connection was lost");
      this.#watches.add(watch);
    } finally {
      this.#opening -= 1;
      this.#waitForMore();
    }
    return () => {
      isClosed = true;
      if (!this.#watches.delete(watch)) return;
      this.#waitForMore();
      // A connection that has ended has no subscriptions.
      this.socket
        .request("watch", timeoutMs, (client) => client.unsubscribe(watch.channel, listener))
        .catch(() => {});
    };
  }

  /** Counts the silence from now on, or closes the connection if nobody listens. */
  #waitForMore(): void {
    clearTimeout(this.#silenceTimer);
    const [watch] = this.#watches;
    if (watch !== undefined) this.#silenceTimer = setTimeout(() => this.#test(watch), watch.silenceMs);
    else if (this.#opening === 0) this.socket.destroy();
  }

  /** Unlike a PING, a published message also finds a connection that stayed with a former primary. */
  #test({ channel }: WatchOptions): void {
    this.#silenceTimer = setTimeout(() => this.#end("the connection is silent"), this.#timeoutMs);
    this.#client.command("watch", "PUBLISH", channel, PING).catch(() => {});
  }

  #end(why: string): void {
    clearTimeout(this.#silenceTimer);
    const watches = [...this.#watches];
    this.#watches.clear();
    this.socket.destroy();
    for (const watch of watches) watch.onEnd(ended(why));
  }
}

function ended(why: string): BrokerError {
  return new BrokerError("redis", "watch", `The subscription ended: ${why}`);
}
