/** The Redis adapter over TCP. The cluster, which is reached over TCP too, runs all cases. */
import { RedisTcpBroker } from "../../../adapters/redis/tcp/mod.ts";
import { passRedisTime } from "../../support/redis_clock.ts";
import { startRedis } from "../../support/redis_server.ts";
import { sized } from "../../support/sized.ts";
import { EXPECTED, redisHarness } from "../conformance/harnesses.ts";
import { conformance } from "../conformance/run.ts";
import { SAMPLE_STRIDE } from "../conformance/sample.ts";

conformance(
  redisHarness(async () => {
    const server = await startRedis();
    return {
      connect: () => new RedisTcpBroker({ url: server.url, onWarning: () => {} }),
      passMs: (ms) => passRedisTime(server, ms),
      stop: () => server.stop(),
    };
  }),
  EXPECTED.redis,
  "TCP",
  sized(SAMPLE_STRIDE, 1),
);
