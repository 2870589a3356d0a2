/**
 * The runtime's `AsyncLocalStorage`, for platforms that must also load where `node:async_hooks` is missing.
 *
 * @module
 */
import type { AsyncContext } from "../../../src/platform.ts";

/** The class `AsyncResource`. */
export type ResourceClass = new (type: string) => { runInAsyncScope<T>(run: () => T): T };

interface Storage extends AsyncContext {
  disable(): void;
}

interface Globals {
  readonly process?: {
    getBuiltinModule?(
      name: "node:async_hooks",
    ): { AsyncLocalStorage: new () => Storage; AsyncResource: ResourceClass } | undefined;
  };
}

const hooks = (globalThis as Globals).process?.getBuiltinModule?.("node:async_hooks");

export const AsyncResource: ResourceClass | undefined = hooks?.AsyncResource;

export function newAsyncContext(): Storage | undefined {
  return hooks && new hooks.AsyncLocalStorage();
}

export const asyncContext: AsyncContext | undefined = /* @__PURE__ */ newAsyncContext();
