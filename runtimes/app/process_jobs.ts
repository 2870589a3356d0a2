/**
 * Creates an app's jobs on Node, Bun and Deno.
 *
 * @module
 */
import { NotSupportedError } from "../../src/errors.ts";
import { newAsyncContext } from "../platform/shared/async_context.ts";
import type { Jobs } from "./app_jobs.ts";
import type { ObjectClass } from "./host.ts";
import { jobsOn } from "./jobs.ts";
import type { GivenOptions } from "./options/options.ts";
import { commandHooks } from "./process/command_hooks.ts";
import { processHost } from "./process/host.ts";
import { dashboardRoute } from "./routes/dashboard.ts";

/**
 * Creates your app's jobs. It connects when it is first used, so it can stand at the top of a module.
 *
 * @example
 * ```ts
 * import { createJobs, queue } from "eddy/app";
 *
 * const jobs = createJobs();
 * await jobs.enqueue(queue("emails"), { to: "ada@example.com" });
 * ```
 *
 * @throws {InvalidOptionError} when an option is unknown or cannot be used.
 */
export function createJobs(options: GivenOptions = {}): Jobs {
  const { jobs, host, seam, settings, waking } = jobsOn(processHost, options, newAsyncContext);
  const app: Jobs = {
    ...jobs,
    dashboard(given = {}) {
      const route = waking.route(dashboardRoute(host, (own, tokens) => own.api(tokens), given));
      return (request) =>
        seam.host ? Promise.reject(new NotSupportedError("testJobs has no dashboard")) : route(request);
    },
    QueueObject: class {
      constructor() {
        throw new NotSupportedError("QueueObject runs only on Cloudflare Workers");
      }
    } as unknown as ObjectClass,
  };
  if (settings.hasWorker) commandHooks().onCreate?.(app);
  return app;
}
