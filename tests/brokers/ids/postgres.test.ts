import { test } from "bun:test";
import { startPostgres } from "../../support/postgres_server.ts";
import { expectRoundTrip } from "./round_trip.ts";

test("ids come back unchanged from Postgres", async () => {
  const server = await startPostgres();
  await expectRoundTrip(server.connect()).finally(() => server.stop());
});
