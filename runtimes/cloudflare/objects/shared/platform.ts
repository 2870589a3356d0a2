/**
 * The Platform of a Durable Object that runs drains.
 *
 * @module
 */
import type { RenewingPlatform } from "../../../../src/loop/budget/renewed_limits.ts";
import { onlyBindings } from "../../../platform/cloudflare/env_context.ts";
import { type WorkersPlatformOptions, workersPlatform } from "../../../platform/cloudflare.ts";
import { type ObjectEvents, objectContext } from "./events.ts";

/** Its events renew its limits, and its handlers find them in `objectContext`. */
export function objectPlatform(events: ObjectEvents, options: WorkersPlatformOptions): RenewingPlatform {
  return {
    ...workersPlatform({ ...options, trigger: "alarm" }),
    renewal: events,
    async emptyContext() {
      const enter = await onlyBindings();
      return (run) => enter(() => (objectContext ? objectContext.run(events, run) : run()));
    },
  };
}
