import { postgresHarness } from "../../brokers/conformance/harnesses.ts";
import { startPostgres } from "../../support/postgres_server.ts";
import { testSchedules } from "./run.ts";

testSchedules(postgresHarness(() => startPostgres()));
