// needs: slow
import { reloadingDatabase } from "../../hosts/workers/object_storage.ts";
import { EXPECTED, sqliteHarness } from "../conformance/harnesses.ts";
import { conformance } from "../conformance/run.ts";

conformance(sqliteHarness(reloadingDatabase), EXPECTED.sqlite, "an object's buffer");
