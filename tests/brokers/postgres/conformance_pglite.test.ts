// needs: release
/** The Postgres adapter on PGlite, which needs no server. */
import { PGlite } from "@electric-sql/pglite";
import { PostgresBroker } from "../../../adapters/postgres/mod.ts";
import { EXPECTED, postgresHarness } from "../conformance/harnesses.ts";
import { conformance } from "../conformance/run.ts";

conformance(
  postgresHarness(async () => {
    const client = await PGlite.create();
    let passedMs = 0;
    return {
      // The broker would warn that PGlite does not wait for the disk.
      connect: () => new PostgresBroker({ client, onWarning: () => {} }),
      async passMs(ms) {
        passedMs += Math.ceil(ms);
        await client.exec(`create or replace function eddy.clock() returns bigint language sql as
          $$ select floor(extract(epoch from clock_timestamp()) * 1000)::bigint + ${passedMs} $$`);
      },
      stop: () => client.close(),
    };
  }),
  EXPECTED.postgres,
  "PGlite",
);
