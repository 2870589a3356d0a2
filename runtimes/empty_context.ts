/**
 * Finds an async context in which no `AsyncLocalStorage` has a value. No runtime has a call for that. A
 * snapshot on import would not do, because frameworks import modules inside a request.
 *
 * @module
 */
import type { InContext } from "../src/platform.ts";
import { captureContext } from "../src/util/capture_context.ts";

/** The class `AsyncResource`. */
export type ResourceClass = new (type: string) => { runInAsyncScope<T>(run: () => T): T };

interface Globals {
  readonly Deno?: {
    readonly internal: symbol;
    readonly [internal: symbol]: { readonly core?: { setAsyncContext?(context: undefined): void } };
  };
}

let ofProcess: InContext | undefined;

/** Calls `run` in an empty context on Bun, Deno and workerd, which pass none to a timeout's listeners. */
export function outsideRequests<T>(run: () => T): Promise<T> {
  return new Promise((resolve) => {
    const signal = AbortSignal.timeout(0);
    // The signal keeps neither itself nor the process alive.
    const hold = setInterval(() => signal, 1_000);
    signal.addEventListener("abort", () => {
      clearInterval(hold);
      resolve(run());
    });
  });
}

export async function emptyContext(Resource: ResourceClass | undefined): Promise<InContext> {
  // On workerd, a context cannot be kept for a later request.
  if (Resource === undefined || "WebSocketPair" in globalThis) return await outsideRequests(captureContext);
  if (ofProcess !== undefined) return ofProcess;
  const { Deno } = globalThis as unknown as Globals;
  const core = Deno?.[Deno.internal]?.core;
  if (core?.setAsyncContext) {
    // After an import inside a request, Deno's event loop itself has that request's context.
    const empty = new Resource("eddy").runInAsyncScope(() => {
      core.setAsyncContext?.(undefined);
      return new Resource("eddy");
    });
    ofProcess = (run) => empty.runInAsyncScope(run);
  } else if ("Bun" in globalThis || "Deno" in globalThis) {
    const empty = await outsideRequests(() => new Resource("eddy"));
    ofProcess = (run) => empty.runInAsyncScope(run);
  } else {
    // Node passes its context everywhere. A resource has it under symbols, beside its two ids.
    const empty = new Resource("eddy");
    for (const key of Object.getOwnPropertySymbols(empty))
      if (!key.description?.includes("async_id")) Reflect.set(empty, key, undefined);
    // Before Node 24, `enterWith` changes the current resource. So each call gets its own.
    ofProcess = (run) => empty.runInAsyncScope(() => new Resource("eddy")).runInAsyncScope(run);
  }
  return ofProcess;
}
