/**
 * Values that follow asynchronous calls on Workers. `AsyncLocalStorage` needs a compatibility flag. `withEnv`
 * works in the same way and needs none, so the values travel as a hidden property of the imported `env`.
 *
 * @module
 */
import * as cloudflare from "cloudflare:workers";
import type { AsyncContext, InContext } from "../../src/platform.ts";
import { captureContext } from "../../src/util/capture_context.ts";
import { AsyncResource } from "../async_context.ts";
import { outsideRequests } from "../empty_context.ts";
import { consoleLog } from "./console_log.ts";

const VALUES = Symbol("eddy.context");
const CONTEXT_REMAINS =
  "Jobs see the AsyncLocalStorage of the request that started their drain. Read their tenant from job.headers";

function currentValues(): Readonly<Record<string, unknown>> | undefined {
  return Reflect.get(cloudflare.env, VALUES);
}

/** With `nodejs_compat`, a context can be entered at once. */
function capture(): InContext {
  const resource = AsyncResource && new AsyncResource("eddy");
  return resource ? (run) => resource.runInAsyncScope(run) : captureContext();
}

/** Returns a context that has nothing but the caller's bindings. */
export function onlyBindings(): Promise<InContext> {
  if (!("withEnv" in cloudflare)) return outsideRequests(capture);
  const bindings = { ...cloudflare.env };
  const leave = (): Promise<InContext> =>
    outsideRequests(() => {
      if (currentValues() !== undefined) consoleLog("error", CONTEXT_REMAINS, {});
      return cloudflare.withEnv(bindings, capture) as InContext;
    });
  // The empty values are a marker, which must be gone outside the request.
  return cloudflare.withEnv({ [VALUES]: {} }, leave) as Promise<InContext>;
}

/** Returns undefined under a test's stand-in for the module that lacks `withEnv`. */
export function envContext(name: string): AsyncContext | undefined {
  if (!("withEnv" in cloudflare)) return undefined;
  return {
    getStore: () => currentValues()?.[name],
    run<T>(value: unknown, run: () => T): T {
      const values = currentValues();
      if (values?.[name] === value) return run();
      const hidden = { value: { ...values, [name]: value }, configurable: true };
      return cloudflare.withEnv(Object.defineProperty({ ...cloudflare.env }, VALUES, hidden), run) as T;
    },
  };
}
