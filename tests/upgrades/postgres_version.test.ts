// needs: nothing
import { expect, test } from "bun:test";
import { SCHEMA_VERSION } from "../../adapters/postgres/sql/constants.ts";
import { MIGRATION } from "../../adapters/postgres/sql/migration.ts";

/** The SHA-256 of each version's SQL. Never change a line: databases have that version already. */
const DIGESTS: Readonly<Record<number, string>> = {
  2: "15e05e021f7d8978c03bd07810b042afaf8dba873d38635f76538f392ec35f92",
  3: "318988ee2271aae055f1cab3e611bcefbccbd40ce8129b76ccff5fb50a7f42fd",
  4: "23efcf63d2d27a633ab5e740c5413a0322026ee309d3b4b3ae1b23900a909781",
  5: "0eb756cd157cceb32caaf92cdd0fd4e40a03549688265e3d41eaa8c2198c9ad1",
  6: "a0ce0502cf72a0a32e9710a3603e5e30be64e3aafd7f23b4e47ff6f344d90252",
  7: "c4823998602991c112c9144abe1c2ed7214a61f763e6cffc15bd9d46855aa915",
  8: "673939a338e4feb41016b32a26a0bc41848a2e397f887c5edbf72c3b0f0fad96",
  9: "4c83e566306b39fcbc0ab83d179ae81658e1c28ad4d167a0af92f53d277ede08",
  10: "bd24138a56aca6389c2f0c17da034105cfb6b1ea6124e6a2273ab4baad20b472",
  11: "3f7a529c55f9041a480446c40a4d20ac59b03846217cdff2db461aa8223cd4eb",
};

test("the SQL does not change without a new version", () => {
  const fix = "Increase SCHEMA_VERSION in adapters/postgres/sql/constants.ts, and add a line to DIGESTS";
  expect(Bun.SHA256.hash(MIGRATION, "hex"), fix).toBe(DIGESTS[SCHEMA_VERSION]!);
});
