/**
 * The promise that `job.step` returns. A handler may start several steps and await them one by one. If a
 * later one fails first, an ordinary promise would end the process with an unhandled rejection.
 *
 * @module
 */

export class StepPromise<T> extends Promise<T> {
  static override readonly [Symbol.species] = Promise;
  /** False as long as nobody could have seen its error. */
  isAwaited = false;

  /** Reacts to its rejection without counting as awaited. */
  onError(react: (error: unknown) => void): void {
    super.then(undefined, react);
  }

  // biome-ignore lint/suspicious/noThenProperty: it is a promise
  override then<A = T, B = never>(
    fulfilled?: ((value: T) => A | PromiseLike<A>) | null,
    rejected?: ((reason: unknown) => B | PromiseLike<B>) | null,
  ): Promise<A | B> {
    this.isAwaited = true;
    return super.then(fulfilled, rejected);
  }
}
