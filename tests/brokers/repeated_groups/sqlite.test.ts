import { bunSqlite } from "../../../adapters/sqlite/bun_driver.ts";
import { sqliteHarness } from "../conformance/harnesses.ts";
import { testRepeatedGroups } from "./run.ts";

testRepeatedGroups(sqliteHarness((file) => bunSqlite({ file, synchronous: "normal" })));
