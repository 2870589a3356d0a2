/** Runs tasks one after the other, in the order in which they came. */
export class OneAtATime {
  #isBusy = false;
  readonly #waiting: (() => void)[] = [];

  async run<T>(task: () => Promise<T>): Promise<T> {
    if (this.#isBusy) await new Promise<void>((resolve) => this.#waiting.push(resolve));
    this.#isBusy = true;
    try {
      return await task();
    } finally {
      this.#isBusy = this.#waiting.length > 0;
      this.#waiting.shift()?.();
    }
  }
}
