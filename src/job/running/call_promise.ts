/**
 * The promise that `job.enqueue`, steps and waits return. It knows whether the handler still depends on it.
 *
 * That rests on two rules of the language. `await` reads a promise's `constructor`. `Promise.race`, `any` and
 * `all` do so too, and then pass the same built-in function to the `then` of each member. Once that function
 * has been called, the other members no longer matter.
 *
 * @module
 */

/** The built-in functions that such promises have called. */
const called = new WeakSet<object>();

/** The functions that a combinator passed to `then`. */
interface Reaction {
  readonly fulfilled: object;
  readonly rejected: object;
}

export class CallPromise<T> extends Promise<T> {
  /** False as long as nobody could have seen its error. */
  isAwaited = false;
  /** Called whenever code begins to depend on it. */
  onAwait: (() => void) | undefined;
  #awaits = 0;
  #isOwnCall = false;
  /** True if it follows a `then` that handles a result, and not only calls of `catch`. */
  #followsThen = false;
  /** True if the `then` that returned it has a handler for errors. */
  #catches = false;
  readonly #reactions: Reaction[] = [];
  /** The promises that the handler's calls of `then` and `catch` have returned. */
  readonly #derived: CallPromise<unknown>[] = [];

  static {
    Object.defineProperty(CallPromise.prototype, "constructor", {
      get(this: object): PromiseConstructor {
        if (#awaits in this && !this.#isOwnCall) this.#noteUse(1);
        return Promise;
      },
    });
  }

  /** Returns the promise of a call that gets that very promise. */
  static of(start: (promise: CallPromise<unknown>) => Promise<unknown>): CallPromise<unknown> {
    let adopt: (call: Promise<unknown>) => void = () => {};
    const promise = new CallPromise((resolve) => {
      adopt = resolve;
    });
    try {
      adopt(start(promise));
    } catch (error) {
      adopt(Promise.reject(error));
    }
    return promise;
  }

  #noteUse(awaits: number): void {
    this.#awaits = Math.max(0, this.#awaits + awaits);
    this.isAwaited = true;
    this.onAwait?.();
  }

  /** False if nothing awaits it, or only a race that is decided. */
  get isNeeded(): boolean {
    return this.#isUsed(true);
  }

  /** Like `isNeeded`, but a `catch` that nothing awaits does not count. */
  get isBlocking(): boolean {
    return this.#isUsed(false);
  }

  #isUsed(countsCatch: boolean): boolean {
    return (
      this.#awaits > 0 ||
      this.#reactions.some(({ fulfilled, rejected }) => !called.has(fulfilled) && !called.has(rejected)) ||
      this.#derived.some((one) =>
        one.isAwaited ? one.#isUsed(countsCatch) : countsCatch || one.#followsThen,
      )
    );
  }

  /** True if its error reaches an `await`, a combinator or a `catch`. */
  get isErrorSeen(): boolean {
    return (
      this.#awaits + this.#reactions.length > 0 ||
      this.#derived.some((one) => one.#catches || one.isErrorSeen)
    );
  }

  /** Call when it is rejected. Its error then counts as handled along the calls of `then` that pass it on. */
  ignoreError(): void {
    void this.#then(undefined, () => {});
    for (const one of this.#derived) if (!one.#catches) one.ignoreError();
  }

  /** True if it only feeds a `Promise.all` that needs the other promise too. No code then runs after it. */
  isJoinedWith(other: CallPromise<unknown>): boolean {
    const [only, ...more] = this.#reactions;
    if (only === undefined || this.#awaits + this.#derived.length + more.length > 0) return false;
    return other.#reactions.some(
      ({ fulfilled, rejected }) =>
        rejected === only.rejected && !called.has(fulfilled) && !called.has(rejected),
    );
  }

  /**
   * Reacts to its end without counting as awaited. A handler may start several steps and await them one
   * by one. If a later one fails first, an unhandled rejection would end the process.
   */
  onEnd(fulfilled: () => void, rejected: (error: unknown) => void): void {
    void this.#then(fulfilled, rejected);
  }

  #then<A, B>(
    fulfilled?: ((value: T) => A | PromiseLike<A>) | null,
    rejected?: ((reason: unknown) => B | PromiseLike<B>) | null,
  ): Promise<A | B> {
    this.#isOwnCall = true;
    const next = super.then(fulfilled, rejected);
    this.#isOwnCall = false;
    return next;
  }

  // biome-ignore lint/suspicious/noThenProperty: it is a promise
  override then<A = T, B = never>(
    fulfilled?: ((value: T) => A | PromiseLike<A>) | null,
    rejected?: ((reason: unknown) => B | PromiseLike<B>) | null,
  ): Promise<A | B> {
    if (fulfilled && rejected && isBuiltIn(fulfilled) && isBuiltIn(rejected)) {
      this.#reactions.push({ fulfilled, rejected });
      // The combinator's look at `constructor` was no `await`.
      this.#noteUse(-1);
      return this.#then(noting(fulfilled), noting(rejected));
    }
    const next = new CallPromise<A | B>((resolve) => resolve(this.#then(fulfilled, rejected)));
    next.onAwait = this.onAwait;
    next.#followsThen = this.#followsThen || Boolean(fulfilled);
    next.#catches = Boolean(rejected);
    this.#derived.push(next);
    this.#noteUse(0);
    return next;
  }

  /** The inherited method passes built-in functions to `then`, and would look like an undecided race. */
  override finally(callback?: (() => void) | null): Promise<T> {
    const run = async (): Promise<void> => (typeof callback === "function" ? callback() : undefined);
    const next = this.then(
      (value) => run().then(() => value),
      (error) => run().then(() => Promise.reject(error)),
    ) as CallPromise<T>;
    next.#catches = false;
    return next;
  }
}

function isBuiltIn(callback: (value: never) => unknown): boolean {
  return callback.name === "" && String(callback).includes("[native code]");
}

function noting<In, Out>(callback: (value: In) => Out): (value: In) => Out {
  return (value) => {
    called.add(callback);
    return callback(value);
  };
}
