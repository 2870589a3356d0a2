/**
 * A broker's two connections: one for commands and one for subscriptions. Each opens when it is needed.
 *
 * @module
 */
import { createHash } from "node:crypto";
import { closedError } from "../../kit/checked_queue.ts";
import type { RedisClient, Transport } from "../connection/transport.ts";
import type { Endpoint } from "./options.ts";
import { type LibraryClient, RedisSocket } from "./socket.ts";
import { Subscriber } from "./subscriber.ts";

/**
 * A connection that was unused for longer is replaced. Firewalls forget idle connections without a word,
 * such as those of a frozen serverless function, and the next request would wait for its whole timeout.
 */
const MAX_IDLE_MS = 120_000;

export class TcpTransport implements Transport {
  readonly #endpoint: Endpoint;
  #socket: RedisSocket | undefined;
  #subscriber: Subscriber | undefined;
  /** By the wall clock, which also runs while the process is frozen. */
  #usedAt = 0;
  #isClosed = false;

  constructor(endpoint: Endpoint) {
    this.#endpoint = endpoint;
  }

  client(timeoutMs: number, onRequest: () => void): RedisClient {
    const request = async (
      verb: string,
      send: (redis: LibraryClient) => Promise<unknown>,
    ): Promise<unknown> => {
      if (this.#isClosed) throw closedError("redis", verb);
      onRequest();
      return await this.#usableSocket(timeoutMs).request(verb, timeoutMs, send);
    };
    const client: RedisClient = {
      origin: this.#endpoint.origin,
      login: "user",
      command: (verb, ...command) => request(verb, (redis) => redis.sendCommand(command)),
      run: (verb, text, keys, args) =>
        request(verb, (redis) => {
          const count = String(keys.length);
          return redis
            .sendCommand(["EVALSHA", digestOf(text), count, ...keys, ...args])
            .catch((error: Error) => {
              if (!error.message.startsWith("NOSCRIPT")) throw error;
              onRequest();
              return redis.sendCommand(["EVAL", text, count, ...keys, ...args]);
            });
        }),
      subscribe: (watch) => {
        onRequest();
        return this.subscriber(client, timeoutMs).subscribe(watch, timeoutMs);
      },
    };
    return client;
  }

  /** False if the next request opens a new connection. */
  get isConnected(): boolean {
    return this.#socket?.isUsable === true && Date.now() - this.#usedAt <= MAX_IDLE_MS;
  }

  /** Returns the connection for subscriptions. A new one is tested through `client`. */
  subscriber(client: RedisClient, timeoutMs: number): Subscriber {
    if (!this.#subscriber?.socket.isUsable)
      this.#subscriber = new Subscriber(this.#endpoint, client, timeoutMs);
    return this.#subscriber;
  }

  /** Fails the requests in flight on the current connection. */
  disconnect(): void {
    this.#socket?.destroy();
  }

  close(): void {
    this.#isClosed = true;
    this.#socket?.retire();
    this.#subscriber?.socket.destroy();
  }

  #usableSocket(timeoutMs: number): RedisSocket {
    const now = Date.now();
    if (now - this.#usedAt > MAX_IDLE_MS) this.#socket?.retire();
    this.#usedAt = now;
    if (!this.#socket?.isUsable) this.#socket = new RedisSocket(this.#endpoint, timeoutMs);
    return this.#socket;
  }
}

const digests = new Map<string, string>();

/** Returns the name under which Redis keeps a script. */
function digestOf(script: string): string {
  let digest = digests.get(script);
  if (digest === undefined) {
    digest = createHash("sha1").update(script).digest("hex");
    digests.set(script, digest);
  }
  return digest;
}
