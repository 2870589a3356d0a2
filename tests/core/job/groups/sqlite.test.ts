import { bunSqlite } from "../../../../adapters/sqlite/bun_driver.ts";
import { sqliteHarness } from "../../../brokers/conformance/harnesses.ts";
import { testGroups } from "./run.ts";

testGroups(sqliteHarness((file) => bunSqlite({ file, synchronous: "normal" })));
