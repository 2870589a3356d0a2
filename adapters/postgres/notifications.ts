import type { PostgresListen } from "./client.ts";
import { brokerError } from "./errors.ts";

/** How often watchers are woken until the first notification has arrived, in milliseconds. */
const POLL_MS = 1_000;

/**
 * How often a silent connection is asked for a notification, in milliseconds. After a crash of the server,
 * some clients stop listening without an error.
 */
const CHECK_MS = 4_000;

export interface Watcher {
  readonly queue: string;
  readonly onWake: () => void;
  readonly onEnd: (error: Error) => void;
  readonly onCancel: (jobId: string) => void;
  /** Gets the reports that `sql/watches.ts` describes. Such a watcher ends the listening if it is the last. */
  readonly onReport?: (hash: string, hasEnded: boolean) => void;
}

interface NotificationsOptions {
  readonly listen: PostgresListen;
  readonly channel: string;
  /** Sends an empty notification to the channel. Never rejects. */
  readonly ping: () => Promise<unknown>;
}

/**
 * Passes notifications on to the watchers of all queues. A transaction pooler accepts `LISTEN` but delivers
 * nothing, so a timer wakes the watchers until a notification has arrived.
 */
export class Notifications {
  readonly #options: NotificationsOptions;
  readonly #watchers = new Set<Watcher>();
  #listening: Promise<() => unknown> | undefined;
  #timer: ReturnType<typeof setInterval> | undefined;
  /** True if a notification came since listening began. */
  #hasHeard = false;
  /** True if one came since the last check. */
  #isHearing = false;

  constructor(options: NotificationsOptions) {
    this.#options = options;
  }

  get isPolling(): boolean {
    return !this.#hasHeard;
  }

  /** Adds a watcher. Returns a function that removes it. */
  async watch(watcher: Watcher): Promise<() => void> {
    this.#watchers.add(watcher);
    this.#listening ??= this.#listen();
    try {
      await this.#listening;
    } catch (error) {
      clearInterval(this.#timer);
      this.#listening = undefined;
      this.#watchers.delete(watcher);
      throw brokerError("watch", error);
    }
    return () => {
      const wasLast = this.#watchers.delete(watcher) && this.#watchers.size === 0;
      // A caller that only waited for a result may never close its broker.
      if (wasLast && watcher.onReport) this.stop().catch(() => {});
    };
  }

  /** Removes all watchers and stops listening. */
  async stop(): Promise<void> {
    this.#watchers.clear();
    clearInterval(this.#timer);
    const listening = this.#listening;
    this.#listening = undefined;
    const unlisten = await listening?.catch(() => undefined);
    await unlisten?.();
  }

  async #listen(): Promise<() => unknown> {
    const { listen, channel, ping } = this.#options;
    this.#pollUntilHearing();
    const unlisten = await listen(
      channel,
      (payload) => this.#notify(payload),
      (error) => this.#end(error),
    );
    // Even a pooler may deliver a notification while `LISTEN` itself runs.
    this.#hasHeard = false;
    await ping();
    return unlisten;
  }

  #pollUntilHearing(): void {
    this.#hasHeard = false;
    this.#every(POLL_MS, () => {
      if (this.#hasHeard) this.#checkUntilSilent();
      else for (const { onWake } of [...this.#watchers]) onWake();
    });
  }

  #checkUntilSilent(): void {
    let isAwaited = false;
    this.#every(CHECK_MS, () => {
      if (!this.#isHearing && isAwaited) return this.#end(new Error("notifications no longer arrive"));
      isAwaited = !this.#isHearing;
      this.#isHearing = false;
      if (isAwaited) void this.#options.ping();
    });
  }

  #every(ms: number, call: () => void): void {
    clearInterval(this.#timer);
    this.#timer = setInterval(call, ms);
  }

  #notify(payload: string): void {
    this.#hasHeard = true;
    this.#isHearing = true;
    const [name, subject, hash = "", kind] = payload.split(" ");
    for (const { queue, onWake, onCancel, onReport } of [...this.#watchers]) {
      if (name === "" && queue === subject) onReport?.(hash, kind === "e");
      if (queue !== name) continue;
      if (subject) onCancel(subject);
      else onWake();
    }
  }

  #end(error: Error): void {
    const watchers = [...this.#watchers];
    // The connection may be lost.
    this.stop().catch(() => {});
    for (const { onEnd } of watchers) onEnd(brokerError("watch", error));
  }
}
