/**
 * The connection of a queue's object. It lets an enqueue or a signal share one transaction with the claim that
 * follows it, so that the buffer's row is written and billed once. The caller gets its answer only then.
 *
 * @module
 */
import { SqliteConnection } from "../../../../adapters/sqlite/connection/connection.ts";
import type { Statements } from "../../../../adapters/sqlite/tables/statements.ts";

/** How long calls wait for a claim that does not come, in milliseconds. */
const MAX_WAIT_MS = 100;

interface WaitingWrite {
  readonly fn: (sql: Statements) => unknown;
  readonly resolve: (result: unknown) => void;
  readonly writeAlone: () => void;
}

export class JoiningConnection extends SqliteConnection {
  /** True if the last write included calls that had waited for it. */
  hasJoined = false;
  #waiting: WaitingWrite[] | undefined;
  #timer: ReturnType<typeof setTimeout> | undefined;

  /** Lets enqueues and signals wait for the next write of another kind. Call when a drain begins. */
  expectClaim(): void {
    this.#waiting ??= [];
    this.#timer ??= setTimeout(() => {
      for (const one of this.#takeWaiting()) one.writeAlone();
    }, MAX_WAIT_MS);
  }

  override write<T>(verb: string, fn: (sql: Statements) => T, addsJobs: boolean): Promise<T> {
    const alone = () => super.write(verb, fn, addsJobs);
    this.hasJoined = false;
    // A drain opens its queues before it claims.
    if (this.#waiting === undefined || verb === "open") return alone();
    if (verb !== "enqueue" && verb !== "signal") return this.#join(verb, fn, alone);
    const { promise, resolve } = Promise.withResolvers<unknown>();
    this.#waiting.push({ fn, resolve, writeAlone: () => resolve(alone()) });
    return promise as Promise<T>;
  }

  async #join<T>(verb: string, fn: (sql: Statements) => T, alone: () => Promise<T>): Promise<T> {
    const waiting = this.#takeWaiting();
    if (waiting.length === 0) return alone();
    this.hasJoined = true;
    try {
      const together = (sql: Statements) => [waiting.map((one) => one.fn(sql)), fn(sql)] as const;
      const [results, own] = await super.write(verb, together, true);
      for (const [index, { resolve }] of waiting.entries()) resolve(results[index]);
      return own;
    } catch {
      // Nothing was stored. One at a time, only the call that causes the error fails.
      for (const one of waiting) one.writeAlone();
      return alone();
    }
  }

  #takeWaiting(): WaitingWrite[] {
    const waiting = this.#waiting ?? [];
    clearTimeout(this.#timer);
    this.#waiting = this.#timer = undefined;
    return waiting;
  }
}
