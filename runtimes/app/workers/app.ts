/**
 * The parts that both builds of `eddy/app` for Workers share: `workers.ts`, and `workers_nats.ts`.
 *
 * @module
 */
import type { Warn } from "../../../adapters/kit/warnings.ts";
import type { Broker } from "../../../src/broker.ts";
import { InvalidOptionError } from "../../../src/errors.ts";
import { dashboard as files } from "../../../src/http/dashboard/mod.ts";
import type { Platform } from "../../../src/platform.ts";
import { connectRedisOverHttp } from "../../brokers/redis_over_http.ts";
import type { BrokerSpec } from "../../brokers/spec.ts";
import type { Jobs } from "../app_jobs.ts";
import type { GivenOptions } from "../options/options.ts";
import type { DashboardOptions } from "../routes/dashboard.ts";
import { routeWithFiles } from "./dashboard.ts";
import type { ConnectUrl } from "./host.ts";
import { partsOf, workersJobs } from "./jobs.ts";
import { createQueueObject } from "./object.ts";
import { rehearsedRedis } from "./rehearsal/redis_replies.ts";
import type { ChooseRehearsed } from "./rehearsal/rehearse.ts";
import type { OpenRehearsed } from "./rehearsal/stage.ts";
import { warningOfUpstash } from "./unused_upstash.ts";

export function appJobs(options: GivenOptions, connectUrl: ConnectUrl, choose: ChooseRehearsed): Jobs {
  const jobs = workersJobs(options, connectUrl, choose);
  return Object.assign(jobs, {
    dashboard: (given: DashboardOptions = {}) =>
      partsOf(jobs).waking.route(routeWithFiles(jobs, files, given)),
    QueueObject: warningOfUpstash(createQueueObject(jobs), partsOf(jobs).settings),
  });
}

/** Opens Redis over HTTP, and refuses other brokers. Their adapters would be in every Worker's bundle. */
export async function connectOverHttp(spec: BrokerSpec, platform: Platform, warn?: Warn): Promise<Broker> {
  if (spec.kind === "redis") return await connectRedisOverHttp(spec, platform, warn);
  throw new InvalidOptionError(
    "This Worker has no usable broker. Set EDDY_BROKER to an https:// (Redis) or wss:// (NATS) URL, and " +
      "EDDY_BROKER_TOKEN to its token. Or pass a function as broker, or bind QueueObject as EDDY_QUEUE and " +
      "leave out EDDY_BROKER",
  );
}

export const openRehearsedRedis: OpenRehearsed = (stage, platform) =>
  connectOverHttp({ kind: "redis", ...rehearsedRedis(stage) }, platform);
