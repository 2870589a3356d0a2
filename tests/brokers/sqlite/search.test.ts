/** Tests searches of many jobs in SQLite, which read them in several parts. */

import { Database } from "bun:sqlite";
import { afterEach, beforeEach, expect, test } from "bun:test";
import { ids } from "../../../adapters/conformance/steps.ts";
import type { BrokerQueue, JobState, PeekOptions } from "../../../src/broker.ts";
import { Scratch } from "../../support/sqlite_scratch.ts";

/** Each part has 5,000 rows. */
const MANY = 12_000;
const NOW = 1_700_000_000_000;

let scratch: Scratch;
let queue: BrokerQueue;
let db: Database;
beforeEach(async () => {
  scratch = new Scratch();
  queue = await scratch.queue(undefined, () => NOW);
  db = new Database(scratch.file);
});
afterEach(async () => {
  db.close();
  await scratch.remove();
});

/** Adds jobs with the ids `PREFIX1.`, `PREFIX2.`, … and with some columns, which may use the number `n`. */
function fill(prefix: string, columns: Readonly<Record<string, string>>): void {
  db.run(
    `WITH RECURSIVE counted (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM counted WHERE n < ${MANY})
      INSERT INTO eddy_jobs (queue, id, body, ${Object.keys(columns)})
      SELECT 1, '${prefix}' || n || '.', '', ${Object.values(columns)} FROM counted`,
  );
}

async function find(state: JobState, options: PeekOptions, limit = 10): Promise<string[]> {
  return ids(await queue.peek!(state, limit, options));
}

test("dead letters are found in every part, from both ends", async () => {
  fill("D", { state: "'dead'", error: "'Error ' || (n % 5999)", died_at: "0" });
  expect(await find("dead", { search: "error 7" }, 2)).toEqual(["D7.", "D70."]);
  expect(await find("dead", { search: "d12000." })).toEqual(["D12000."]);
  const both = { search: "ERROR 5998" };
  expect(await find("dead", both)).toEqual(["D5998.", "D11997."]);
  expect(await find("dead", { ...both, newestFirst: true })).toEqual(["D11997.", "D5998."]);
  const all = await find("dead", { newestFirst: true }, MANY + 1);
  expect([all.length, new Set(all).size, all[0], all.at(-1)]).toEqual([MANY, MANY, "D12000.", "D1."]);
});

test("waiting jobs are found wherever they are", async () => {
  fill("low", { state: "'ready'", level: "2" });
  fill("high", { state: "'ready'", level: "0" });
  fill("due", { state: "'delayed'", due_at: `${NOW} - n / 9000` });
  fill("line", { state: "'held'", turn: "1", key: "'K' || (n % 3)" });
  fill("later", { state: "'delayed'", due_at: `${NOW} + n` });
  expect(await find("ready", { search: "12000." })).toEqual([
    "high12000.",
    "low12000.",
    "due12000.",
    "line12000.",
  ]);
  expect(await find("ready", { search: "k2" }, MANY)).toHaveLength(MANY / 3);
  expect(await find("delayed", { search: "12000." })).toEqual(["later12000."]);
  for (const prefix of ["due", "line"]) {
    const all = await find("ready", { search: prefix }, MANY + 1);
    expect([prefix, all.length, new Set(all).size]).toEqual([prefix, MANY, MANY]);
  }
});
