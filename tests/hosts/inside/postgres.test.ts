// needs: postgres, release
import { serveClock } from "../../support/clock_server.ts";
import { startPostgres } from "../../support/postgres_server.ts";
import { registerBroker } from "./register.ts";

registerBroker("postgres", async (stack) => {
  const postgres = stack.adopt(await startPostgres(), (one) => one.stop());
  const clock = stack.adopt(
    serveClock((ms) => postgres.passMs(ms)),
    (one) => one.stop(true),
  );
  return { EDDY_TEST_POSTGRES: JSON.stringify({ url: postgres.url, clock: clock.url.href }) };
});
