/**
 * The listeners of `watchJob`, by the ids of their jobs.
 *
 * @module
 */
import type { JobListener, Settlement } from "../../src/broker.ts";

/** True if a verdict ends its job. */
export function isEnd({ kind }: Settlement["verdict"]): boolean {
  return kind === "ack" || kind === "dead";
}

export class JobListeners {
  readonly #byId = new Map<string, Set<JobListener>>();

  get isEmpty(): boolean {
    return this.#byId.size === 0;
  }

  /** Returns a function that removes the listener. */
  add(id: string, listener: JobListener): () => void {
    const own = { ...listener };
    const listeners = this.#byId.get(id) ?? new Set();
    this.#byId.set(id, listeners.add(own));
    return () => {
      if (listeners.delete(own) && listeners.size === 0) this.#byId.delete(id);
    };
  }

  notify(id: string, hasEnded: boolean): void {
    for (const { endsOnly, onChange } of this.#byId.get(id) ?? []) if (hasEnded || !endsOnly) onChange();
  }

  /** Returns false if nobody listens. */
  publish(id: string, text: string): boolean {
    const listeners = [...(this.#byId.get(id) ?? [])].flatMap(({ onPublish }) => onPublish ?? []);
    for (const onPublish of listeners) onPublish(text);
    return listeners.length > 0;
  }

  /** Call when any job may have changed. */
  notifyAll(): void {
    for (const id of this.#byId.keys()) this.notify(id, true);
  }
}
