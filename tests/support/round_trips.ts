/**
 * Counts the round trips that this process makes one after another, over `fetch` and over a NATS WebSocket.
 *
 * Replies are held until every request has its own, and are then passed on together. So two requests share a
 * trip unless one waits for the other's reply, however slow the machine is.
 *
 * @module
 */

/** Code that a reply wakes gets this many ticks of the event loop to send its next request. */
const QUIET_TICKS = 3;
const JOB_PATIENCE_MS = 500;

export class RoundTrips implements Disposable {
  readonly #fetch = globalThis.fetch;
  readonly #unanswered = new Set<unknown>();
  readonly #held: (() => void)[] = [];
  #trips = 0;
  #hasAsked = false;
  #changes = 0;
  readonly #awaitsJobs: boolean;
  #jobTimer: Timer | undefined;

  /**
   * Replaces the global `fetch`, which then must not be used for subscriptions.
   *
   * @param awaitsJobs true if a NATS worker waits. It gets a job in the trip that has published it, as from afar.
   */
  constructor({ awaitsJobs = false } = {}) {
    this.#awaitsJobs = awaitsJobs;
    globalThis.fetch = (async (...request: Parameters<typeof fetch>) => {
      this.#asked(request);
      const reading = this.#fetch(...request).then(async (one) => new Response(await one.bytes(), one));
      await reading.catch(() => {});
      this.#unanswered.delete(request);
      await new Promise<void>((resolve) => void this.#hold(resolve));
      return reading;
    }) as typeof fetch;
  }

  /** The round trips so far. */
  get count(): number {
    return this.#trips;
  }

  /** Resolves once a request has had time to follow the last reply, and none has. */
  async quiet(): Promise<void> {
    for (let changes = -1; changes !== this.#changes || this.#unanswered.size > 0; await Bun.sleep(20))
      changes = this.#changes;
  }

  async of(work: () => Promise<unknown>): Promise<number> {
    const before = this.#trips;
    await work();
    return this.#trips - before;
  }

  readonly openWebSocket = (url: string): WebSocket => {
    const socket = new WebSocket(url);
    const send = socket.send.bind(socket);
    const sent = natsReader(([verb = "", subject = "", ...rest]) => {
      const hasReply = rest.length === (verb === "HPUB" ? 3 : 2);
      // A pull may get no reply, or several.
      if (subject.includes(".MSG.NEXT.")) this.#hasAsked = true;
      else if (verb.endsWith("PUB") && hasReply) this.#asked(rest[0]);
      if (this.#awaitsJobs && /^eddy\.jobs\.[^.]+$/.test(subject)) this.#awaitJob(subject);
    });
    socket.send = (data) => {
      sent(data as Uint8Array);
      send(data);
    };
    const received = natsReader(([, subject]) => this.#unanswered.delete(subject));
    const passed = new WeakSet<Event>();
    socket.addEventListener("message", (event) => {
      if (passed.has(event)) return;
      event.stopImmediatePropagation();
      received(new Uint8Array(event.data));
      const copy = new MessageEvent("message", { data: event.data });
      passed.add(copy);
      void this.#hold(() => socket.dispatchEvent(copy));
    });
    return socket;
  };

  #asked(request: unknown): void {
    this.#unanswered.add(request);
    this.#hasAsked = true;
  }

  /** A delivery has the subject of its job. */
  #awaitJob(subject: string): void {
    this.#unanswered.add(subject);
    clearTimeout(this.#jobTimer);
    // The worker's next pull may itself wait for a reply that is held.
    this.#jobTimer = setTimeout(() => {
      for (const one of this.#unanswered)
        if (String(one).startsWith("eddy.jobs.")) this.#unanswered.delete(one);
      void this.#hold(() => {});
    }, JOB_PATIENCE_MS);
  }

  async #hold(pass: () => void): Promise<void> {
    this.#held.push(pass);
    const changes = ++this.#changes;
    for (let tick = 0; tick < QUIET_TICKS; tick++) await new Promise(setImmediate);
    if (changes !== this.#changes || this.#unanswered.size > 0) return;
    this.#trips += Number(this.#hasAsked);
    this.#hasAsked = false;
    for (const one of this.#held.splice(0)) one();
  }

  [Symbol.dispose](): void {
    globalThis.fetch = this.#fetch;
  }
}

/** Returns a function that takes one direction's bytes, and reports the first line of each message. */
function natsReader(onMessage: (words: string[]) => void): (bytes: Uint8Array) => void {
  let unread = "";
  return (bytes) => {
    unread += Buffer.from(bytes).toString("latin1");
    for (let end = unread.indexOf("\r\n"); end >= 0; end = unread.indexOf("\r\n")) {
      const words = unread.slice(0, end).split(/ +/);
      const length = end + 2 + (/^H?(PUB|MSG)$/.test(words[0] as string) ? Number(words.at(-1)) + 2 : 0);
      if (unread.length < length) return;
      unread = unread.slice(length);
      onMessage(words);
    }
  };
}
