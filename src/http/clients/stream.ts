/**
 * Follows a job's stream from a browser, or from any other place that has `fetch`.
 *
 * @example
 * ```ts
 * import { JobStream } from "eddy/stream";
 *
 * const stream = new JobStream({ url: "/live", token: () => fetch("/token") });
 * const result = await stream.follow(() => console.log(stream.text));
 * ```
 *
 * @module
 */
import { partsOf, type StoredPart, type StreamPart } from "../../job/streams/parts.ts";
import { doubledMs, jittered } from "../../util/jitter.ts";

export type { StreamPart };

export interface JobStreamOptions {
  /** The address of `jobs.stream`, or of `/v1/stream`. */
  readonly url: string | URL;
  /**
   * A stream token, or a function that returns one, also as the text of a response. The function is called
   * again when its token has expired, and after it has thrown.
   */
  readonly token?: string | (() => string | Response | PromiseLike<string | Response>) | undefined;
  /** Replaces the global `fetch`, for example to add headers. */
  readonly fetch?: ((url: string, init: RequestInit) => Promise<Response>) | undefined;
}

/** The job has ended without a result, or the server refuses the stream. */
export class StreamError extends Error {
  override readonly name = "StreamError";
  /** The code of the event `failed`, or `"refused"`. */
  readonly code: "job-failed" | "job-cancelled" | "result-lost" | "unknown-job" | "refused";

  constructor(code: StreamError["code"], message: string) {
    super(message);
    this.code = code;
  }
}

interface ServerEvent {
  readonly id?: string;
  readonly event?: string;
  readonly data?: string;
  readonly retry?: string;
}

/** The first and the longest pause after a failed connection, in milliseconds. */
const RETRY_MS = { first: 250, most: 3_000 } as const;
/** The server sends something every five seconds, so a connection that is silent for this long is broken. */
const SILENCE_MS = 20_000;
/** The server may refuse this many new tokens in a row. */
const MAX_REFUSALS = 3;

export class JobStream<Value = unknown, Result = unknown> {
  /** All text and values so far, in order. No text part follows another. */
  readonly parts: StreamPart<Value>[] = [];
  state: "ready" | "held" | "delayed" | "done" | "dead" | undefined;
  progress: unknown;
  /** Why the last connection failed. Undefined while the stream is connected. */
  error: unknown;
  readonly #options: JobStreamOptions;
  readonly #stored: StoredPart[] = [];
  #length = 0;
  /** The first part that has changed since the listener was called. */
  #changedFrom = 0;
  #lastEventId = "";
  #token: string | undefined;
  #refusals = 0;
  #isFollowing = false;

  constructor(options: JobStreamOptions) {
    this.#options = options;
  }

  /** The text parts, joined. */
  get text(): string {
    return this.parts.map((part) => (part.type === "text" ? part.text : "")).join("");
  }

  /**
   * Connects, and returns the job's result at its end. Connects again after any failure that may pass. After
   * `signal` has aborted, the next call fetches only what is new.
   *
   * @param onChange is called once the stream has all that exists, and then after each change. It gets the
   * index of the first part that is new, was changed or was taken back.
   * @throws {StreamError} when the job has no result, or the server refuses the stream.
   */
  async follow(onChange: (changedFrom: number) => void, signal?: AbortSignal): Promise<Result> {
    if (this.#isFollowing) throw new TypeError("The stream is being followed. Await that call first");
    const notify = (): void => {
      const from = Math.min(this.#changedFrom, this.parts.length);
      this.#changedFrom = Infinity;
      onChange(from);
    };
    this.#isFollowing = true;
    try {
      let isCurrent = false;
      for await (const events of this.#events(signal)) {
        for (const { event, data = "null" } of events) {
          const value = JSON.parse(data);
          if (event === "state" || event === "progress") this[event] = value;
          if (event === "edit") this.#edit(value.at, value.text);
          if (event === "edit") isCurrent = !value.hasMore;
          if (event !== "done" && event !== "failed") continue;
          notify();
          if (event === "done") return value;
          throw new StreamError(value.code, value.message);
        }
        if (isCurrent) notify();
      }
      throw signal?.reason;
    } finally {
      this.#isFollowing = false;
    }
  }

  /** Replaces everything behind the first `at` characters. */
  #edit(at: number, text: string): void {
    let first = this.#stored.length;
    // The part that ends at this position may go on.
    while (first > 0 && this.#length >= at) this.#length -= this.#stored[--first]?.stored.length ?? 0;
    const old = this.#stored.splice(first);
    const before = old.map(({ stored }) => stored).join("");
    const added = partsOf(before.slice(0, at - this.#length) + text);
    let same = 0;
    while (same < added.length && added[same]?.stored === old[same]?.stored) same += 1;
    if (same < Math.max(old.length, added.length))
      this.#changedFrom = Math.min(this.#changedFrom, first + same);
    this.parts.length = first + same;
    for (const one of added) this.#stored.push(one);
    for (const { part } of added.slice(same)) this.parts.push(part as StreamPart<Value>);
    this.#length = at + text.length;
  }

  /** Yields the events that arrive together, over any number of connections. Yields none after a failure. */
  async *#events(signal: AbortSignal | undefined): AsyncGenerator<readonly ServerEvent[]> {
    for (let failures = 0; !signal?.aborted;) {
      const connection = new AbortController();
      const hangUp = (): void => connection.abort();
      signal?.addEventListener("abort", hangUp);
      let watchdog = setTimeout(hangUp, SILENCE_MS);
      let pauseMs = RETRY_MS.most as number;
      try {
        const reader = await this.#connect(connection.signal);
        let rest = "";
        for (let next = await reader.read(); !next.done && !signal?.aborted; next = await reader.read()) {
          clearTimeout(watchdog);
          watchdog = setTimeout(hangUp, SILENCE_MS);
          const blocks = (rest + next.value).split("\n\n");
          rest = blocks.pop() as string;
          const all = blocks.map(eventOf);
          pauseMs = Number(all.findLast(({ retry }) => retry)?.retry ?? pauseMs);
          const events = all.filter(({ event }) => event);
          if (events.length === 0) continue;
          // The server refuses the id `end`, but a failed run may be resumed and followed again.
          this.#lastEventId = events.findLast(({ id }) => id !== "end")?.id ?? this.#lastEventId;
          [failures, this.error] = [0, undefined];
          yield events;
        }
      } catch (error) {
        if (error instanceof StreamError) throw error;
        if (signal?.aborted) return;
        pauseMs = jittered(doubledMs(++failures, RETRY_MS.first, RETRY_MS.most), Math.random(), 1, 1.5);
        this.error = error;
        yield [];
      } finally {
        clearTimeout(watchdog);
        signal?.removeEventListener("abort", hangUp);
        hangUp();
      }
      await pause(pauseMs, signal);
    }
  }

  async #connect(signal: AbortSignal): Promise<ReadableStreamDefaultReader<string>> {
    const { url, token, fetch: send = fetch } = this.#options;
    const given = this.#token ?? (await (typeof token === "function" ? token() : token));
    if (typeof given === "object" && !given.ok) throw await errorOf(given, "for a token");
    this.#token = typeof given === "object" ? await given.text() : given;
    const query = new URLSearchParams({ edits: "1", ...(this.#token && { token: this.#token }) });
    const address = `${url}${String(url).includes("?") ? "&" : "?"}${query}`;
    const headers = this.#lastEventId ? { "Last-Event-ID": this.#lastEventId } : {};
    const response = await send(address, { headers, signal });
    const { status, body } = response;
    this.#refusals = status === 401 ? this.#refusals + 1 : 0;
    if (body && response.ok && response.headers.get("content-type")?.startsWith("text/event-stream"))
      return body.pipeThrough(new TextDecoderStream()).getReader();
    if (status === 401) this.#token = undefined;
    const needsToken = status === 401 && typeof token === "function" && this.#refusals <= MAX_REFUSALS;
    throw await errorOf(response, "for the stream", needsToken);
  }
}

/** Returns a `StreamError`, unless another try may work. */
async function errorOf(response: Response, purpose: string, mayPass = false): Promise<Error> {
  const { status, ok } = response;
  const { error = ok ? "It has no events" : "", code } = Object(await response.json().catch(() => ({})));
  const message = `The request ${purpose} got status ${status}. ${error}`.trim();
  const isBusy = [408, 429, 500].includes(status) || (status > 501 && code !== "not-configured");
  return mayPass || isBusy ? new Error(message) : new StreamError("refused", message);
}

function eventOf(block: string): ServerEvent {
  return Object.fromEntries(block.split("\n").map((line) => line.split(/: (.*)/s)));
}

/** Resolves early if the signal aborts. */
function pause(ms: number, signal: AbortSignal | undefined): Promise<void> {
  return new Promise((resolve) => {
    const end = (): void => {
      clearTimeout(timer);
      signal?.removeEventListener("abort", end);
      resolve();
    };
    const timer = setTimeout(end, signal?.aborted ? 0 : ms);
    signal?.addEventListener("abort", end);
  });
}
