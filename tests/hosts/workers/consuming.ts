/**
 * Starts a test Worker that consumes from a remote broker, with the limits of the free plan.
 *
 * @module
 */
import { resolve } from "node:path";
import type { RedisOverHttp } from "../../support/gateway.ts";
import { Workerd, type WorkerdOptions } from "../../support/workerd.ts";

/** The token of the Worker's HTTP API. */
export const TOKEN = "test-token";
/** The number of requests that one invocation of the free plan may make. */
export const FREE_REQUESTS = 50;

/** The bindings for a Redis. */
export function toRedis({ gateway }: RedisOverHttp, token = gateway.token): Record<string, string> {
  return { EDDY_BROKER: gateway.url, EDDY_BROKER_TOKEN: token };
}

/** Starts one of the Workers in this folder, with the bindings for a broker, and a sink for its handlers. */
export function startConsuming(
  file: "remote_worker.ts" | "nats_timed_worker.ts",
  broker: Readonly<Record<string, string>>,
  sink: Bun.Server<undefined>,
  more: Partial<WorkerdOptions> = {},
): Promise<Workerd> {
  return Workerd.start({
    entry: resolve(import.meta.dir, file),
    bindings: { ...broker, SINK_URL: sink.url.origin, EDDY_TOKEN: TOKEN },
    rules: { requests: FREE_REQUESTS, connections: 6, frozenClock: true },
    ...more,
  });
}
