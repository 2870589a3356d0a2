/**
 * Notices reads of the clock and of random values. Repeating a test would find those only by luck.
 *
 * @module
 */

const listeners = new Set<(call: string) => void>();
let restore = (): void => {};

/** Calls the listener within each such read, until the returned function is called. The values stay real. */
export function watchChance(listener: (call: string) => void): () => void {
  if (listeners.size === 0) restore = wrapGlobals();
  listeners.add(listener);
  return () => {
    listeners.delete(listener);
    if (listeners.size === 0) restore();
  };
}

function wrapGlobals(): () => void {
  const [RealDate, now, random] = [Date, Date.now, Math.random];
  const report = (call: string): void => {
    for (const listener of listeners) listener(call);
  };
  const reporting =
    <Args extends unknown[], Value>(call: string, read: (...args: Args) => Value) =>
    (...args: Args): Value => {
      report(call);
      return read(...args);
    };
  const { randomUUID, getRandomValues } = crypto;
  Object.assign(crypto, {
    randomUUID: reporting("crypto.randomUUID()", randomUUID.bind(crypto)),
    getRandomValues: reporting("crypto.getRandomValues()", getRandomValues.bind(crypto)),
  });
  Math.random = reporting("Math.random()", random);
  RealDate.now = reporting("Date.now()", now);
  globalThis.Date = new Proxy(RealDate, {
    construct(target, args, newTarget) {
      if (args.length === 0) report("new Date()");
      return Reflect.construct(target, args, newTarget);
    },
  });
  return () => {
    [globalThis.Date, RealDate.now, Math.random] = [RealDate, now, random];
    Object.assign(crypto, { randomUUID, getRandomValues });
  };
}
