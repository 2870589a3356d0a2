import { serveClock } from "../../support/clock_server.ts";
import { startRedisOverHttp } from "../../support/gateway.ts";
import { passRedisTime } from "../../support/redis_clock.ts";
import { Workerd } from "../../support/workerd.ts";
import { CELL_WORKER, registerCell } from "./register_cell.ts";

registerCell("redis", async (stack) => {
  const redis = stack.adopt(await startRedisOverHttp(), (one) => one.stop());
  const clock = stack.adopt(
    serveClock((ms) => passRedisTime(redis.server, ms)),
    (one) => one.stop(true),
  );
  return await Workerd.start({
    ...CELL_WORKER,
    bindings: {
      UPSTASH_REDIS_REST_URL: redis.gateway.url,
      UPSTASH_REDIS_REST_TOKEN: redis.gateway.token,
      REDIS_CLOCK: clock.url.href,
    },
  });
});
