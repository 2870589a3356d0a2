// needs: redis, release
import { serveClock } from "../../support/clock_server.ts";
import { startRedisOverHttp } from "../../support/gateway.ts";
import { passRedisTime } from "../../support/redis_clock.ts";
import { registerBroker } from "./register.ts";

registerBroker("redis", async (stack) => {
  const redis = stack.adopt(await startRedisOverHttp(), (one) => one.stop());
  const clock = stack.adopt(
    serveClock((ms) => passRedisTime(redis.server, ms)),
    (one) => one.stop(true),
  );
  return {
    EDDY_TEST_REDIS: JSON.stringify({
      url: redis.gateway.url,
      token: redis.gateway.token,
      clock: clock.url.href,
    }),
  };
});
