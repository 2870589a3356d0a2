import { startRedisOverHttp } from "../../support/gateway.ts";
import { passRedisTime } from "../../support/redis_clock.ts";
import { redisHarness } from "../conformance/harnesses.ts";
import { testRepeatedGroups } from "./run.ts";

testRepeatedGroups(
  redisHarness(async () => {
    const engine = await startRedisOverHttp();
    return {
      connect: () => engine.connect(),
      passMs: (ms) => passRedisTime(engine.server, ms),
      stop: () => engine.stop(),
    };
  }),
);
