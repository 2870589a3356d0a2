/**
 * `eddy/app` on Cloudflare Workers, with NATS. A Worker chooses it in its bundler's configuration, so its
 * code stays the same on every runtime, and other Workers do not bundle the client.
 *
 * @example
 * ```toml
 * alias = { "eddy/app" = "eddy/workers/nats" }
 * ```
 *
 * @module
 */
import type { Warn } from "../../adapters/kit/warnings.ts";
import { NatsBroker } from "../../adapters/nats/websocket_broker.ts";
import type { Broker } from "../../src/broker.ts";
import { InvalidOptionError } from "../../src/errors.ts";
import type { Platform } from "../../src/platform.ts";
import { connectNats } from "../brokers/nats.ts";
import { invocationBroker } from "../cloudflare/invocation_broker.ts";
import type { Jobs } from "./app_jobs.ts";
import { appJobs, connectOverHttp, openRehearsedRedis } from "./cloudflare/app.ts";
import { openRehearsedNats } from "./cloudflare/rehearsal/nats_replies.ts";
import type { OpenRehearsed } from "./cloudflare/rehearsal/stage.ts";
import { brokerSpec, type GivenOptions, type Variables } from "./options/options.ts";

export * from "../../src/mod.ts";
export { cron, every, schedules } from "../../src/schedules/mod.ts";

/** Creates your Worker's jobs. Does no I/O. */
export function createJobs(options: GivenOptions = {}): Jobs {
  return appJobs(options, connectUrl, chooseRehearsed);
}

function chooseRehearsed(url: string | undefined, env: Variables): OpenRehearsed | undefined {
  const { kind } = brokerSpec(url, env);
  if (kind === "nats") return openRehearsedNats;
  return kind === "redis" ? openRehearsedRedis : undefined;
}

function connectUrl(
  url: string | undefined,
  env: Variables,
  platform: Platform,
  onWarning: Warn,
): Promise<Broker> {
  const spec = brokerSpec(url, env);
  if (spec.kind !== "nats") return connectOverHttp(spec, platform, onWarning);
  return invocationBroker(JSON.stringify(spec), platform, () =>
    connectNats(spec, platform, {
      create: (options) => new NatsBroker(options),
      readCredentialsFile,
      onWarning,
    }),
  );
}

function readCredentialsFile(): never {
  throw new InvalidOptionError(
    "Invalid EDDY_NATS_CREDS: a Worker cannot read your files. Set it to the text of the credentials file",
  );
}
