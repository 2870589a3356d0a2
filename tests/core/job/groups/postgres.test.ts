import { postgresHarness } from "../../../brokers/conformance/harnesses.ts";
import { startPostgres } from "../../../support/postgres_server.ts";
import { testGroups } from "./run.ts";

testGroups(postgresHarness(() => startPostgres()));
