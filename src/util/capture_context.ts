/**
 * Captures the async context with a promise, whose callback runs where it was added. Unlike
 * `AsyncLocalStorage.snapshot`, that needs no module or flag of the runtime.
 *
 * @module
 */

/** Calls `run` in the captured context, a microtask later. Calls keep their order. */
export type CapturedContext = <T>(run: () => T | PromiseLike<T>) => Promise<T>;

export function captureContext(): CapturedContext {
  const calls: (() => void)[] = [];
  let wake: () => void;
  const listen = (): void => {
    void new Promise<void>((resolve) => (wake = resolve)).then(() => {
      // This comes first, because a call may change the context with `enterWith`.
      listen();
      for (const call of calls.splice(0)) call();
    });
  };
  listen();
  return (run) =>
    new Promise((resolve) => {
      calls.push(() => resolve((async () => await run())()));
      wake();
    });
}
