/**
 * The parts that both builds of `eddy/app` for Workers share: `cloudflare.ts` and `workers_nats.ts`.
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
import { consoleLog, harmless } from "../../platform/cloudflare/console_log.ts";
import type { Jobs } from "../app_jobs.ts";
import type { ObjectClass } from "../host.ts";
import type { GivenOptions, Settings } from "../options/options.ts";
import type { DashboardOptions } from "../routes/dashboard.ts";
import { routeWithFiles } from "./dashboard.ts";
import type { ConnectUrl } from "./host.ts";
import { env, namespaceOf } from "./host.ts";
import { partsOf, workersJobs } from "./jobs.ts";
import { createQueueObject } from "./object.ts";
import { rehearsedRedis } from "./rehearsal/redis_replies.ts";
import type { ChooseRehearsed } from "./rehearsal/rehearse.ts";
import type { OpenRehearsed } from "./rehearsal/stage.ts";

const UNUSED_UPSTASH =
  "UPSTASH_REDIS_REST_URL is set, but jobs go to the Durable Objects of EDDY_QUEUE. To use Redis, set " +
  'EDDY_BROKER to that URL. To keep the objects without this warning, set EDDY_BROKER to ""';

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

/** Returns a class that warns once per isolate if `EDDY_QUEUE` wins over Upstash's variables. */
function warningOfUpstash(base: ObjectClass, settings: Settings): ObjectClass {
  let isChecked = false;
  return class extends base {
    constructor(...given: ConstructorParameters<ObjectClass>) {
      super(...given);
      if (isChecked) return;
      isChecked = true;
      const hasChosen = settings.partitions !== undefined || env.EDDY_BROKER !== undefined;
      if (!hasChosen && env.UPSTASH_REDIS_REST_URL && namespaceOf(settings) !== undefined)
        harmless(settings.log ?? consoleLog)("warn", UNUSED_UPSTASH, {});
    }
  };
}
