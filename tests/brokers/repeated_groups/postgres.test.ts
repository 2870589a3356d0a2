import { expect, test } from "bun:test";
import { SQL } from "bun";
import { createJobs, jobFor, queue } from "../../../runtimes/app/mod.ts";
import { startPostgres } from "../../support/postgres_server.ts";
import { postgresHarness } from "../conformance/harnesses.ts";
import { rowsOf } from "./outages.ts";
import { testRepeatedGroups } from "./run.ts";

testRepeatedGroups(postgresHarness(() => startPostgres()));

test("a transaction takes the group's id only if it commits", async () => {
  await using stack = new AsyncDisposableStack();
  const postgres = stack.adopt(await startPostgres(), (server) => server.stop());
  const sql = stack.use(new SQL(postgres.url));
  const ran = [];
  const rows = queue("rows").handle((job) => void ran.push(job.body));
  const jobs = createJobs({ queues: [rows], broker: () => postgres.connect(), log() {} });
  stack.defer(() => jobs.close());
  const add = (tx, size) =>
    jobs.with(tx).enqueueMany(rows, rowsOf(size), { id: "a", whenDone: jobFor(rows, 9) });
  const undone = sql.begin((tx) => add(tx, 3).then(() => Promise.reject(new Error("rolled back"))));
  expect(await undone.catch(({ message }) => message)).toBe("rolled back");
  for (const _ of [1, 2]) await sql.begin((tx) => add(tx, 2));
  await jobs.drain({ budget: { maxWait: 0 } });
  expect(ran).toEqual([0, 1, 9]);
});
