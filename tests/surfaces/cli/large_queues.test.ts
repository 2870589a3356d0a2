/** On a broker, commands have none of the bounds that the HTTP API puts on a request. */
import { expect, test } from "bun:test";
import { bunSqlite } from "../../../adapters/sqlite/bun_driver.ts";
import { SqliteBroker } from "../../../adapters/sqlite/mod.ts";
import { IMPORT_EDDY, scratch } from "./process.ts";
import { eddy } from "./warm_process.ts";

test("peek lists and searches more than 1,000 jobs", async () => {
  await using folder = await scratch();
  const cwd = folder.path;
  await eddy(["enqueue", "q", "--ids=n"], { cwd, input: "1\n".repeat(1_200) });
  for (const flags of [[], ["--search=n."]]) {
    const { out } = await eddy(["peek", "q", "--limit=1100", ...flags], { cwd });
    expect(out.trimEnd().split("\n")).toHaveLength(1_100);
  }
});

test("stats shows more than 100 queues that the worker lacks, and creates none of the worker's", async () => {
  await using folder = await scratch({
    "worker.ts": `${IMPORT_EDDY} export const jobs = createJobs({ queues: [queue("own").handle(() => {})] });`,
  });
  const cwd = folder.path;
  const broker = new SqliteBroker({ database: bunSqlite({ file: folder.file("eddy.sqlite") }) });
  const settings = { leaseMs: 1_000, requestTimeoutMs: 10_000, dedupeWindowMs: 0 };
  for (let n = 0; n < 102; n += 1) await broker.queue(`q${n}`, settings).open();
  await broker.close();
  for (const _ of [1, 2]) {
    const rows = JSON.parse((await eddy(["stats", "--json"], { cwd })).out);
    expect(rows).toHaveLength(103);
    expect(rows[0]).toMatchObject({ queue: "own", absent: true });
  }
});
