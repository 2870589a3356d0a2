/** Tests the HTTP API of the template `workers-redis` with many queues. */
import { afterAll, beforeAll } from "bun:test";
import { type RedisOverHttp, startRedisOverHttp } from "../../support/gateway.ts";
import { manyQueuesCases } from "./many_queues_cases.ts";

let redis: RedisOverHttp;
beforeAll(async () => {
  redis = await startRedisOverHttp();
});
afterAll(() => redis?.stop());

manyQueuesCases(
  () => ({ redis: redis.gateway }),
  () => redis.server.command("SCRIPT", "FLUSH"),
);
