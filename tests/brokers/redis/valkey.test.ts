/** Valkey runs jobs as Redis does, but has its own name in its errors. */
import { afterAll, expect, setDefaultTimeout, test } from "bun:test";
import { harmlessPartOf } from "../../../adapters/redis/connection/errors.ts";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { startRedis } from "../../support/redis_server.ts";
import { until } from "../../support/until.ts";

setDefaultTimeout(120_000);

const server = await startRedis({ program: "valkey-server" });
const doubles = queue<number>("doubles").workflow((run) => run.step("double", () => 2 * run.body));
const jobs = createJobs({ queues: [doubles], broker: server.url, log: () => {} });
afterAll(async () => {
  await jobs.close();
  await server.stop();
});

test("a drain runs a workflow", async () => {
  const { id } = await jobs.enqueue(doubles, 21);
  await jobs.drain();
  expect(await jobs.result(doubles, id)).toBe(42);
});

test("a failed snapshot is blamed on the disk", async () => {
  await server.failSnapshots(true);
  const hasFailed = async () => /bgsave_status:err/.test(`${await server.command("INFO", "persistence")}`);
  await until("the snapshot has failed", hasFailed);
  const error = await jobs.enqueue(doubles, 1).catch((error) => error.cause ?? error);
  expect(error.message).toContain("cannot write to its disk");
});

test.each(["LOADING Valkey is loading the dataset in memory", "BUSY Valkey is busy running a script"])(
  "%s is shown",
  (text) => expect(harmlessPartOf(text)).toBe(text),
);
