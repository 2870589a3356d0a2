/**
 * Runs the worker of `webhooks.ts` with settings from the environment.
 *
 * ```sh
 * export EDDY_WEBHOOK_URL=https://example.com/hook EDDY_WEBHOOK_SECRET=…
 * npm run worker -- examples/webhooks_worker.ts
 * ```
 *
 * @module
 */
import process from "node:process";
import type { Jobs } from "../runtimes/app/mod.ts";
import { deliverWebhooks } from "./webhooks.ts";

function setting(name: string): string {
  const value = process.env[name];
  if (value === undefined || value === "") throw new TypeError(`Missing ${name} in the environment`);
  return value;
}

export const jobs: Jobs = deliverWebhooks({
  url: setting("EDDY_WEBHOOK_URL"),
  secret: setting("EDDY_WEBHOOK_SECRET"),
});
