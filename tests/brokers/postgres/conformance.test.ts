/** The Postgres adapter, against a real server. */
import { startPostgres } from "../../support/postgres_server.ts";
import { EXPECTED, postgresHarness } from "../conformance/harnesses.ts";
import { conformance } from "../conformance/run.ts";

conformance(
  postgresHarness(() => startPostgres()),
  EXPECTED.postgres,
);
