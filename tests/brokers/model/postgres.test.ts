import { startPostgres } from "../../support/postgres_server.ts";
import { postgresEngine } from "./engines.ts";
import { testAgainstModel } from "./run.ts";

testAgainstModel(async () => {
  const server = await startPostgres("fsync=off");
  const client = server.client(1);
  return postgresEngine(client, () => client.end().then(() => server.stop()));
}, 80);
