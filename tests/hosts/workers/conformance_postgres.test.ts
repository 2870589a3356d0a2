// needs: postgres, release
import { resolve } from "node:path";
import { serveClock } from "../../support/clock_server.ts";
import { startPostgres } from "../../support/postgres_server.ts";
import { Workerd } from "../../support/workerd.ts";
import { registerCell } from "./register_cell.ts";

registerCell("postgres", async (stack) => {
  const postgres = stack.adopt(await startPostgres(), (one) => one.stop());
  const clock = stack.adopt(
    serveClock((ms) => postgres.passMs(ms)),
    (one) => one.stop(true),
  );
  return await Workerd.start({
    entry: resolve(import.meta.dir, "conformance_postgres_worker.ts"),
    bindings: { CLOCK: clock.url.href },
    // Miniflare refuses an address without a password.
    hyperdrives: { HYPERDRIVE: postgres.url.replace("postgres@", "postgres:any@") },
    flags: ["nodejs_compat"],
  });
});
