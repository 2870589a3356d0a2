import { serveClock } from "../../support/clock_server.ts";
import { passRedisTime } from "../../support/redis_clock.ts";
import { startRedis } from "../../support/redis_server.ts";
import { registerBroker } from "./register.ts";

registerBroker("redis", async (stack) => {
  const server = stack.adopt(await startRedis(), (one) => one.stop());
  const clock = serveClock((ms) => passRedisTime(server, ms));
  stack.defer(() => clock.stop(true));
  return { EDDY_TEST_REDIS: JSON.stringify({ url: server.url, clock: clock.url.href }) };
});
