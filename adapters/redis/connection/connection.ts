import { JobSubscription } from "../../kit/job_subscription.ts";
import { type Warn, warnOnce } from "../../kit/warnings.ts";
import type { ResolvedRedisOptions } from "../settings.ts";
import type { RedisClient, Transport } from "./transport.ts";

/** The state that all queues of a broker share. */
export class RedisConnection {
  readonly options: ResolvedRedisOptions;
  requests = 0;
  warn: Warn;
  /** The last check of `mayEvict`. Its time is by `performance.now()`. */
  evictionCheck = { at: -Infinity, evicted: 0, doubts: 0 };
  #isClosed = false;
  readonly #transport: Transport;
  readonly #watches = new Set<() => void>();
  readonly #jobSubscriptions = new Map<string, JobSubscription>();

  constructor(options: ResolvedRedisOptions, transport: Transport) {
    this.#transport = transport;
    this.options = options;
    this.warn = warnOnce(options.onWarning);
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** Returns a client that gives up a request after `timeoutMs`. */
  client(timeoutMs: number): RedisClient {
    return this.#transport.client(timeoutMs, () => {
      this.requests += 1;
    });
  }

  randomId(): string {
    return this.#transport.randomId?.() ?? crypto.randomUUID();
  }

  /** Ends a watch when the connection closes. Returns a function that ends it earlier. */
  keep(end: () => void): () => void {
    this.#watches.add(end);
    return () => {
      this.#watches.delete(end);
      end();
    };
  }

  /**
   * Returns the subscription to the reports on a channel. `scripts/messages/watched.ts` describes them.
   *
   * @param id the job whose texts the channel carries, if it carries any.
   */
  jobSubscription(channel: string, client: RedisClient, id: string): JobSubscription {
    const subscription =
      this.#jobSubscriptions.get(channel) ??
      new JobSubscription(
        (listeners, onEnd) =>
          client.subscribe({
            channel,
            silenceMs: this.options.watchSilenceMs,
            onWake(text) {
              if (!text) listeners.notifyAll();
              else if (text[0] === "p") listeners.publish(id, text.slice(2));
              else listeners.notify(text.slice(2), text[0] === "e");
            },
            onCancel: () => {},
            onEnd,
          }),
        () => this.#jobSubscriptions.delete(channel),
      );
    this.#jobSubscriptions.set(channel, subscription);
    return subscription;
  }

  close(): void {
    this.#isClosed = true;
    for (const subscription of this.#jobSubscriptions.values()) subscription.close();
    for (const end of this.#watches) end();
    this.#watches.clear();
    this.#transport.close?.();
  }
}
