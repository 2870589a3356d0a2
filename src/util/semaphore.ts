/** Limits how many tasks run at the same time. */
export class Semaphore {
  #free: number;
  readonly #waiting: (() => void)[] = [];

  constructor(permits: number) {
    this.#free = permits;
  }

  /** True if a new task would have to wait. */
  get isFull(): boolean {
    return this.#free === 0;
  }

  /**
   * Runs a task when its turn has come. Rejects with the signal's reason if it is aborted before that.
   *
   * @param isUrgent True to go before the tasks that wait.
   */
  async run<T>(task: () => Promise<T>, signal: AbortSignal | undefined, isUrgent: boolean): Promise<T> {
    if (this.#free > 0) this.#free -= 1;
    else await this.#turn(signal, isUrgent);
    try {
      return await task();
    } finally {
      const [next] = this.#waiting;
      if (next === undefined) this.#free += 1;
      else next();
    }
  }

  #turn(signal: AbortSignal | undefined, isUrgent: boolean): Promise<void> {
    signal?.throwIfAborted();
    return new Promise((resolve, reject) => {
      const end = (): void => {
        this.#waiting.splice(this.#waiting.indexOf(end), 1);
        signal?.removeEventListener("abort", end);
        if (signal?.aborted) reject(signal.reason);
        else resolve();
      };
      if (isUrgent) this.#waiting.unshift(end);
      else this.#waiting.push(end);
      signal?.addEventListener("abort", end);
    });
  }
}
