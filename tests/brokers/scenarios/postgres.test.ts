import { afterAll, beforeAll } from "bun:test";
import { type PostgresServer, startPostgres } from "../../support/postgres_server.ts";
import { KEY_SCENARIOS } from "./keys.ts";
import { MODES } from "./play.ts";
import { testScenarios } from "./run.ts";
import { WAIT_SCENARIOS } from "./waits.ts";
import { WORKFLOW_SCENARIOS } from "./workflows.ts";

let engine: PostgresServer;
beforeAll(async () => {
  engine = await startPostgres();
});
afterAll(() => engine?.stop());

for (const mode of MODES) {
  testScenarios("Postgres", mode, [...KEY_SCENARIOS, ...WAIT_SCENARIOS, ...WORKFLOW_SCENARIOS], async () => {
    const sql = engine.client(1);
    await sql`drop schema if exists eddy cascade`;
    await sql.end();
    return engine.connect();
  });
}
