/**
 * Notices reads of the clock and of `Math.random`. Repeating a test would find those only by luck.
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
  const reporting = (call: string, read: () => number) => (): number => {
    report(call);
    return read();
  };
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
  };
}
