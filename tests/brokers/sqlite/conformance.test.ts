import { bunSqlite } from "../../../adapters/sqlite/bun_driver.ts";
import { nodeSqlite } from "../../../adapters/sqlite/node_driver.ts";
import { sized } from "../../support/sized.ts";
import { EXPECTED, sqliteHarness } from "../conformance/harnesses.ts";
import { conformance } from "../conformance/run.ts";
import { SAMPLE_STRIDE } from "../conformance/sample.ts";

// "normal": the file is thrown away, so waiting for the disk would prove nothing.
conformance(
  sqliteHarness((file) => bunSqlite({ file, synchronous: "normal" })),
  EXPECTED.sqlite,
  "bun:sqlite",
);
// Node and Deno run all cases with this driver.
conformance(
  sqliteHarness((file) => nodeSqlite({ file, synchronous: "normal" })),
  EXPECTED.sqlite,
  "node:sqlite",
  sized(SAMPLE_STRIDE, 1),
);
