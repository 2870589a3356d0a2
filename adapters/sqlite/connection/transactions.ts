import { onceFree, type Patience } from "./busy_wait.ts";

/** Runs the transactions of a connection one after the other. */
export class TransactionQueue {
  readonly #patience: Patience;
  #waiting: Promise<void> | undefined;

  constructor(patience: Patience) {
    this.#patience = patience;
  }

  /** Resolves when the transaction that waits for another connection has ended. Undefined if none waits. */
  get waiting(): Promise<void> | undefined {
    return this.#waiting;
  }

  /** Runs `act` without waiting for other transactions, and again while the database is busy. */
  onceFree<T>(act: () => T): Promise<T> {
    return onceFree(act, this.#patience);
  }

  /** Runs a transaction, at once if possible. Rejects with a busy error if the time is up. */
  async run<T>(transaction: () => T): Promise<T> {
    while (this.#waiting !== undefined) await this.#waiting;
    try {
      return transaction();
    } catch (error) {
      if (!this.#patience.isBusy(error)) throw error;
    }
    const through = Promise.withResolvers<void>();
    this.#waiting = through.promise;
    try {
      return await onceFree(transaction, this.#patience);
    } finally {
      this.#waiting = undefined;
      through.resolve();
    }
  }
}
