/** The Redis adapter on a cluster of three primaries with replicas. */
import { RedisTcpBroker } from "../../../adapters/redis/tcp/mod.ts";
import { passRedisTime } from "../../support/redis_clock.ts";
import { startCluster } from "../../support/redis_groups.ts";
import { sized } from "../../support/sized.ts";
import { EXPECTED, redisHarness } from "../conformance/harnesses.ts";
import { conformance } from "../conformance/run.ts";
import { SAMPLE_STRIDE } from "../conformance/sample.ts";

conformance(
  redisHarness(async () => {
    const cluster = await startCluster();
    const [primary] = await cluster.pair();
    return {
      connect: () => new RedisTcpBroker({ url: cluster.url, onWarning: () => {} }),
      passMs: (ms) => passRedisTime(primary, ms),
      stop: async () => await cluster[Symbol.asyncDispose](),
    };
  }),
  EXPECTED.redis,
  "a cluster",
  sized(SAMPLE_STRIDE, 1),
);
