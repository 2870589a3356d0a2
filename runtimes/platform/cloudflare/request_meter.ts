/**
 * Lets drains count the calls of the global `fetch` that their handlers and their invocation make.
 *
 * Many invocations share an isolate, so a call has to be traced to its handler.
 *
 * @module
 */

import type { FetchInterceptor, HandlerInterceptor, RequestMeter } from "../../../src/platform.ts";
import { envContext } from "./env_context.ts";
import { invocationCount } from "./invocation_requests.ts";

const LIMIT_MESSAGE = /Too many (subrequests|API requests by single worker)/i;
/** SDKs wrap errors. Causes are followed to this depth. */
const MAX_CAUSES = 5;

const context = envContext("interceptor");

function currentInterceptor(): HandlerInterceptor | undefined {
  return context?.getStore() as HandlerInterceptor | undefined;
}

/** Calls `run`. In a handler, its requests are counted, but do not wait behind those of handlers. */
export function asBrokerCall<T>(run: () => T): T {
  const toBroker = currentInterceptor()?.toBroker;
  return toBroker ? requestMeter.intercept(toBroker, run) : run();
}

const unpatched = globalThis.fetch;
let isCounting = true;
const patched = new Proxy(unpatched, {
  apply(original, self, args: Parameters<typeof fetch>): Promise<Response> {
    const send = (...request: unknown[]): Promise<Response> => {
      if (isCounting) invocationCount().made += 1;
      return Reflect.apply(original, self, request);
    };
    const interceptor = isCounting ? currentInterceptor() : undefined;
    return interceptor?.(send, ...args) ?? send(...args);
  },
});

// Done on import, because SDKs keep the `fetch` that they find when their client is created.
if (context !== undefined) globalThis.fetch = patched;

/**
 * Removes Eddy's wrapper from the global `fetch`, for the whole Worker. Drains then count only `job.fetch`.
 * Where an SDK has kept the wrapper, it passes calls on unchanged.
 */
export function unpatchFetch(): void {
  isCounting = false;
  if (globalThis.fetch === patched) globalThis.fetch = unpatched;
}

export const requestMeter: RequestMeter = {
  intercept<T>(interceptor: FetchInterceptor | undefined, run: () => T): T {
    return context === undefined ? run() : context.run(interceptor, run);
  },

  isLimitError(error: unknown): boolean {
    try {
      for (let depth = 0, one = error; depth < MAX_CAUSES && one instanceof Error; depth++, one = one.cause)
        if (LIMIT_MESSAGE.test(one.message)) return true;
    } catch {
      // Handlers can throw anything, also objects whose getters throw.
    }
    return false;
  },
};
