/**
 * A subscription to the queue's channel, as server-sent events.
 *
 * The library's own `subscribe` does not report when the stream ends, and hides the server's signs of life.
 *
 * @module
 */
import { BrokerError } from "../../kit/core.ts";
import {
  badResponse,
  connectionFailure,
  errorReply,
  knownErrorIn,
  RequestFailure,
} from "../connection/errors.ts";
import type { RedisClient, WatchOptions } from "../connection/transport.ts";
import { PING, passOnNews } from "../delivery/watch.ts";

interface StreamingClient extends RedisClient {
  readonly timeoutMs: number;
  post(path: string, options: { readonly accept: string; readonly signal: AbortSignal }): Promise<Response>;
}

/**
 * Subscribes to a channel. Resolves when Redis has confirmed it, so no later message is missed. Returns a
 * function that unsubscribes.
 *
 * @throws {BrokerError} when the server has no subscriptions, or does not confirm in time.
 */
export async function subscribe(client: StreamingClient, options: WatchOptions): Promise<() => void> {
  const connection = new AbortController();
  let isLate = false;
  const deadline = setTimeout(() => {
    isLate = true;
    connection.abort();
  }, client.timeoutMs);
  try {
    const subscription = new Subscription(client, options, connection);
    await subscription.open();
    return () => subscription.close();
  } catch (error) {
    connection.abort();
    throw connectionFailure(error, isLate ? client.timeoutMs : undefined).during("watch", client.origin);
  } finally {
    clearTimeout(deadline);
  }
}

/** A server that sends signs of life may miss this many before the connection is tested. */
const MISSED_BEATS = 2;
/** Signs of life that arrive together say little about their interval. */
const MIN_SILENCE_MS = 1_000;

/**
 * Returns how long the connection may be silent before it is tested, in milliseconds.
 *
 * @param beatMs the longest interval between two signs of life; `undefined` if the server sends none.
 */
export function allowedSilenceMs(beatMs: number | undefined, silenceMs: number): number {
  if (beatMs === undefined) return silenceMs;
  return Math.min(silenceMs, Math.max(MIN_SILENCE_MS, beatMs * MISSED_BEATS));
}

/** Longer lines end the subscription. There is room for a channel and `MAX_PUBLISHED_LENGTH` characters. */
const MAX_LINE = 65_536;

class Subscription {
  readonly #client: StreamingClient;
  readonly #options: WatchOptions;
  readonly #connection: AbortController;
  readonly #confirmed = Promise.withResolvers<void>();
  #isConfirmed = false;
  #silenceTimer: ReturnType<typeof setTimeout> | undefined;
  /** When the server last gave a sign of life. */
  #beatAt = 0;
  #longestBeatMs: number | undefined;

  constructor(client: StreamingClient, options: WatchOptions, connection: AbortController) {
    this.#client = client;
    this.#options = options;
    this.#connection = connection;
  }

  async open(): Promise<void> {
    const { signal } = this.#connection;
    const path = `/subscribe/${encodeURIComponent(this.#options.channel)}`;
    const response = await this.#client.post(path, { accept: "text/event-stream", signal });
    const isStream = response.headers.get("content-type")?.startsWith("text/event-stream") === true;
    if (!response.ok || !isStream || response.body === null) {
      // A response with a good status may never end.
      const error = knownErrorIn(response.ok ? "" : await response.text());
      if (error !== undefined) throw errorReply("watch", error);
      if (response.ok) await response.body?.cancel();
      const why = `offers no subscriptions (HTTP ${response.status}), so the worker polls for jobs`;
      throw badResponse(response.status, why);
    }
    signal.addEventListener("abort", () => this.#confirmed.reject(signal.reason));
    void this.#read(response.body);
    await this.#confirmed.promise;
  }

  close(): void {
    clearTimeout(this.#silenceTimer);
    this.#connection.abort();
  }

  #end(why: string): void {
    if (this.#connection.signal.aborted) return;
    const error = new BrokerError("redis", "watch", `The subscription ended: ${why}`);
    if (this.#isConfirmed) this.#options.onEnd(error);
    else this.#confirmed.reject(new RequestFailure(`ended the subscription: ${why}`));
    this.close();
  }

  async #read(body: ReadableStream<Uint8Array>): Promise<void> {
    const reader = body.getReader();
    const decoder = new TextDecoder();
    let text = "";
    try {
      for (;;) {
        const { value, done } = await reader.read();
        if (done) return this.#end("the server closed it");
        text += decoder.decode(value, { stream: true });
        const lines = text.split("\n");
        text = lines.pop() ?? "";
        if (text.length > MAX_LINE) return this.#end("a line was too long");
        for (const line of lines) this.#handle(line);
        this.#waitForMore();
      }
    } catch {
      this.#end("the connection was lost");
    } finally {
      reader.cancel().catch(() => {});
    }
  }

  #handle(line: string): void {
    if (this.#connection.signal.aborted) return;
    const now = performance.now();
    if (line.startsWith(":") && this.#isConfirmed) {
      this.#longestBeatMs = Math.max(now - this.#beatAt, this.#longestBeatMs ?? 0);
      this.#beatAt = now;
    }
    const data = line.startsWith("data:") ? line.slice(5).trimStart() : "";
    if (data.startsWith("subscribe,")) {
      this.#isConfirmed = true;
      this.#beatAt = now;
      this.#confirmed.resolve();
    } else if (data.startsWith("message,")) {
      // `message,CHANNEL,TEXT`. The channel may contain commas.
      passOnNews(data.slice(`message,${this.#options.channel},`.length), this.#options);
    }
  }

  #waitForMore(): void {
    clearTimeout(this.#silenceTimer);
    if (this.#connection.signal.aborted) return;
    const silenceMs = allowedSilenceMs(this.#longestBeatMs, this.#options.silenceMs);
    this.#silenceTimer = setTimeout(() => this.#test(), silenceMs);
  }

  /** A dead connection looks like a quiet channel. On a live one, a published message comes back. */
  #test(): void {
    // If signs of life are missing, wake-ups may be missing too.
    if (this.#longestBeatMs !== undefined) this.#options.onWake();
    this.#silenceTimer = setTimeout(() => this.#end("the connection is silent"), this.#client.timeoutMs);
    // If this fails, the timer ends the subscription.
    this.#client.command("watch", "PUBLISH", this.#options.channel, PING).catch(() => {});
  }
}
