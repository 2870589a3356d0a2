/**
 * Combines a client's changes of one key. Otherwise they conflict, and only one succeeds per round trip.
 *
 * @module
 */
import type { StateChange } from "./store.ts";

interface Write<T> {
  readonly changes: StateChange<T>[];
  readonly done: Promise<void>;
  hasBegun: boolean;
}

export class CombinedChanges<T> {
  /** The last write of each key. */
  readonly #writes = new Map<string, Write<T>>();

  /** Joins the key's next write. If there is none, calls `write` after the one in flight. */
  add(key: string, change: StateChange<T>, write: (all: StateChange<T>) => Promise<void>): Promise<void> {
    const last = this.#writes.get(key);
    if (last !== undefined && !last.hasBegun) {
      last.changes.push(change);
      return last.done;
    }
    const done = Promise.allSettled([last?.done]).then(async () => {
      next.hasBegun = true;
      try {
        await write((value) => applyAll(next.changes, value));
      } finally {
        if (this.#writes.get(key) === next) this.#writes.delete(key);
      }
    });
    const next: Write<T> = { changes: [change], done, hasBegun: false };
    this.#writes.set(key, next);
    return done;
  }
}

async function applyAll<T>(changes: readonly StateChange<T>[], value: T | undefined): Promise<T | undefined> {
  let changed: T | undefined;
  for (const change of changes) changed = (await change(changed ?? value)) ?? changed;
  return changed;
}
