/**
 * The runtime's `AsyncLocalStorage`, for platforms that must also load where `node:async_hooks` is missing.
 *
 * @module
 */
import type { AsyncContext } from "../src/platform.ts";

interface Globals {
  readonly process?: {
    getBuiltinModule?(name: "node:async_hooks"): { AsyncLocalStorage: new () => AsyncContext } | undefined;
  };
}

const hooks = (globalThis as Globals).process?.getBuiltinModule?.("node:async_hooks");

/** Shared, because each instance that is in use slows down promises on Node 22. */
export const asyncContext: AsyncContext | undefined = hooks && new hooks.AsyncLocalStorage();
