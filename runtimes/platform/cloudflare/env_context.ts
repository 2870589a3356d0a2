/**
 * Values that follow asynchronous calls on Workers. `AsyncLocalStorage` needs a compatibility flag. `withEnv`
 * works in the same way and needs none, so the values travel as a hidden property of the imported `env`.
 *
 * @module
 */
import * as cloudflare from "cloudflare:workers";
import type { AsyncContext, InContext } from "../../../src/platform.ts";
import { captureContext } from "../../../src/util/capture_context.ts";
import { AsyncResource } from "../shared/async_context.ts";
import { outsideRequests } from "../shared/empty_context.ts";
import { consoleLog } from "./console_log.ts";

const HIDDEN = Symbol("eddy.context");
const CONTEXT_REMAINS =
  "Jobs see the AsyncLocalStorage of the request that started their drain. Read their tenant from job.headers";

interface Hidden {
  readonly values: Readonly<Record<string, unknown>>;
  /** The object behind the imported `env`. That is a proxy, which is slow to copy. */
  readonly env: object;
}

function currentHidden(): Hidden | undefined {
  return Reflect.get(cloudflare.env, HIDDEN);
}

/** Returns a copy of the bindings, with these values. */
function envWith(bindings: object, values: Hidden["values"]): object {
  const env = { ...bindings };
  return Object.defineProperty(env, HIDDEN, { value: { values, env }, configurable: true });
}

/** With `nodejs_compat`, a context can be entered at once. */
function capture(): InContext {
  const resource = AsyncResource && new AsyncResource("eddy");
  return resource ? (run) => resource.runInAsyncScope(run) : captureContext();
}

/** Returns a context that has nothing but the caller's bindings. */
export function onlyBindings(marked: InContext = (run) => run()): Promise<InContext> {
  if (!("withEnv" in cloudflare)) return outsideRequests(capture);
  const bindings = envWith(cloudflare.env, {});
  const leave = (): Promise<InContext> =>
    outsideRequests(() => {
      if (currentHidden() !== undefined) consoleLog("error", CONTEXT_REMAINS, {});
      return cloudflare.withEnv(bindings, () => marked(capture)) as InContext;
    });
  // The empty values are a marker, which must be gone outside the request.
  return cloudflare.withEnv(envWith({}, {}), leave) as Promise<InContext>;
}

/** Returns undefined under a test's stand-in for the module that lacks `withEnv`. */
export function envContext(name: string): AsyncContext | undefined {
  if (!("withEnv" in cloudflare)) return undefined;
  return {
    getStore: () => currentHidden()?.values[name],
    run<T>(value: unknown, run: () => T): T {
      const { values = {}, env = cloudflare.env } = currentHidden() ?? {};
      if (values[name] === value) return run();
      return cloudflare.withEnv(envWith(env, { ...values, [name]: value }), run) as T;
    },
  };
}
