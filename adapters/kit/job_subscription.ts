/**
 * One subscription to a queue, which all watches of its jobs share.
 *
 * @module
 */
import type { JobListener, Watch } from "../../src/broker.ts";
import { JobListeners } from "./job_listeners.ts";

/** How long a subscription outlasts its last watch, in milliseconds. The next wait often follows at once. */
const LINGER_MS = 500;

/** Subscribes, and returns a function that unsubscribes. `onEnd` is for a subscription that breaks later. */
type Subscribe = (listeners: JobListeners, onEnd: () => void) => Promise<() => void>;

export class JobSubscription {
  readonly #subscribe: Subscribe;
  readonly #onClose: (() => void) | undefined;
  readonly #listeners = new JobListeners();
  #current: Promise<() => void> | undefined;
  #timer: ReturnType<typeof setTimeout> | undefined;

  /** @param onClose is called when the subscription ends, for whatever reason. */
  constructor(subscribe: Subscribe, onClose?: () => void) {
    this.#subscribe = subscribe;
    this.#onClose = onClose;
  }

  /** Resolves when the subscription is confirmed. */
  async watch(name: string, listener: JobListener): Promise<Required<Watch>> {
    clearTimeout(this.#timer);
    const remove = this.#listeners.add(name, listener);
    const current = this.#current ?? this.#begin();
    const close = async (): Promise<void> => {
      remove();
      clearTimeout(this.#timer);
      if (this.#listeners.isEmpty && this.#current) this.#timer = setTimeout(() => this.close(), LINGER_MS);
    };
    await current.catch(async (error: unknown) => {
      await close();
      throw error;
    });
    return { isPolling: () => this.#current !== current, close };
  }

  close(): void {
    clearTimeout(this.#timer);
    this.#current?.then(
      (unsubscribe) => unsubscribe(),
      () => {},
    );
    this.#current = undefined;
    this.#onClose?.();
  }

  #begin(): Promise<() => void> {
    const onEnd = (): void => {
      if (this.#current !== current) return;
      this.close();
      // The callers poll again, and sooner from then on.
      this.#listeners.notifyAll();
    };
    const current = this.#subscribe(this.#listeners, onEnd);
    current.catch(() => this.#current === current && this.close());
    this.#current = current;
    return current;
  }
}
