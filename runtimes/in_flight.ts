/**
 * Counts the work that a server waits for when it stops, such as responses that are not sent completely.
 *
 * @module
 */
export class InFlight {
  #count = 0;
  #none: (() => void) | undefined;

  add(work: Promise<unknown>): void {
    this.#count += 1;
    const done = (): void => {
      this.#count -= 1;
      if (this.#count === 0) this.#none?.();
    };
    work.then(done, done);
  }

  /** Waits for all work, including work that is added meanwhile. Returns false if `waitMs` passed first. */
  async finish(waitMs: number): Promise<boolean> {
    if (this.#count === 0) return true;
    return await new Promise((resolve) => {
      const timer = setTimeout(resolve, waitMs, false);
      this.#none = () => {
        clearTimeout(timer);
        resolve(true);
      };
    });
  }
}
