import { reloadingDatabase } from "../runtimes/workers/object_storage.ts";
import { EXPECTED, sqliteHarness } from "./harnesses.ts";
import { conformance } from "./run.ts";

conformance(sqliteHarness(reloadingDatabase), EXPECTED.sqlite, "an object's buffer");
