/**
 * Notices the reloads of `bun --hot`, which evaluates all modules again but keeps timers and `globalThis`.
 *
 * @module
 */
import process from "node:process";

const listeners = new Set<() => void>();

/** Calls the listeners that the code before the last reload has added. */
export function announceReload(): void {
  if (!process.execArgv.includes("--hot")) return;
  // A second copy of Eddy in the same program is no reload.
  const key = Symbol.for(import.meta.url);
  const earlier: Set<() => void> | undefined = Reflect.get(globalThis, key);
  Reflect.set(globalThis, key, listeners);
  if (earlier !== listeners) for (const fn of earlier ?? []) fn();
}

/** Calls `fn` when newer code has created its platform. Returns a function that removes it. */
export function onReload(fn: () => void): () => void {
  const newest: unknown = Reflect.get(globalThis, Symbol.for(import.meta.url)) ?? listeners;
  // The reload may have come while the caller was still starting.
  if (newest === listeners) listeners.add(fn);
  else fn();
  return () => void listeners.delete(fn);
}
