/**
 * `eddy/app` on Cloudflare Workers. It has the types of `mod.ts`.
 *
 * @module
 */

import { InvalidOptionError } from "../../src/errors.ts";
import type { Jobs } from "./app_jobs.ts";
import { appJobs, connectOverHttp, openRehearsedRedis } from "./cloudflare/app.ts";
import { brokerSpecWith, type GivenOptions } from "./options/options.ts";

export * from "../../src/mod.ts";
export { cron, every, schedules } from "../../src/schedules/mod.ts";

/** Creates your Worker's jobs. Does no I/O. */
export function createJobs(options: GivenOptions = {}): Jobs {
  return appJobs(
    options,
    (url, env, platform, warn) => connectOverHttp(brokerSpecWith(refuseNats, url, env), platform, warn),
    (url, env) => (brokerSpecWith(refuseNats, url, env).kind === "redis" ? openRehearsedRedis : undefined),
  );
}

function refuseNats(): never {
  throw new InvalidOptionError(
    "This Worker was built without NATS. Run `npm install nats.ws`, set the compatibility flag nodejs_compat, " +
      'and add one line. At the top of wrangler.toml: alias = { "eddy/app" = "eddy/workers/nats" }. ' +
      'In wrangler.jsonc: "alias": { "eddy/app": "eddy/workers/nats" }. ' +
      'With Vite, in its configuration: resolve: { alias: { "eddy/app": "eddy/workers/nats" } }. ' +
      "A Worker reaches NATS by wss://, not by nats:// or tls://",
  );
}
