import { redisHarness } from "../../../brokers/conformance/harnesses.ts";
import { startRedisOverHttp } from "../../../support/gateway.ts";
import { passRedisTime } from "../../../support/redis_clock.ts";
import { testGroups } from "./run.ts";

testGroups(
  redisHarness(async () => {
    const engine = await startRedisOverHttp();
    return {
      connect: () => engine.connect(),
      passMs: (ms) => passRedisTime(engine.server, ms),
      stop: () => engine.stop(),
    };
  }),
);
