/** The Postgres adapter, against a real server. */

import { PostgresBroker } from "../../../adapters/postgres/mod.ts";
import { startPostgres } from "../../support/postgres_server.ts";
import { EXPECTED, postgresHarness } from "../conformance/harnesses.ts";
import { conformance } from "../conformance/run.ts";

conformance(
  postgresHarness(async () => {
    const server = await startPostgres();
    // A new connection compiles Eddy's functions again, so most cases share two pools.
    const clients = [server.client(), server.client()];
    let turn = 0;
    return {
      connect: () => server.connect(),
      connectFor: ({ name }) =>
        name.startsWith("close:") ? server.connect() : new PostgresBroker({ client: clients[turn++ % 2]! }),
      passMs: (ms) => server.passMs(ms),
      async stop() {
        await Promise.all(clients.map((client) => client.end()));
        await server.stop();
      },
    };
  }),
  EXPECTED.postgres,
);
