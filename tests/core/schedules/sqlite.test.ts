import { bunSqlite } from "../../../adapters/sqlite/bun_driver.ts";
import { sqliteHarness } from "../../brokers/conformance/harnesses.ts";
import { testSchedules } from "./run.ts";

testSchedules(sqliteHarness((file) => bunSqlite({ file, synchronous: "normal" })));
