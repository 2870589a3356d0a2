import { afterAll, beforeAll } from "bun:test";
import { type PostgresServer, startPostgres } from "../../support/postgres_server.ts";
import { shareOf } from "../../support/share.ts";
import { KEY_SCENARIOS } from "./keys.ts";
import { NAME_SCENARIOS } from "./names.ts";
import { MODES } from "./play.ts";
import { testScenarios } from "./run.ts";
import { WAIT_SCENARIOS } from "./waits.ts";
import { WORKFLOW_SCENARIOS } from "./workflows.ts";

let engine: PostgresServer;
beforeAll(async () => {
  engine = await startPostgres();
});
afterAll(() => engine?.stop());

for (const [turn, mode] of MODES.entries()) {
  const scenarios = shareOf(
    [...KEY_SCENARIOS, ...WAIT_SCENARIOS, ...WORKFLOW_SCENARIOS, ...NAME_SCENARIOS],
    turn,
    MODES.length,
  );
  testScenarios("Postgres", mode, scenarios, async () => {
    const sql = engine.client(1);
    await sql`drop schema if exists eddy cascade`;
    await sql.end();
    return engine.connect();
  });
}
