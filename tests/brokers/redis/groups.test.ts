import { expect, test } from "bun:test";
import { finish, group } from "../../../adapters/conformance/group_steps.ts";
import { put } from "../../../adapters/conformance/steps.ts";
import { createJobs, jobFor, queue } from "../../../runtimes/app/mod.ts";
import { LONG, redisForFile } from "../../support/redis_fixture.ts";
import { upstashForFile } from "../../support/upstash_model.ts";
import { dumpRedis } from "../erase/dumps.ts";

const redis = redisForFile();
const upstash = upstashForFile(redis);

test("groups leave no key, however they end", async () => {
  const parts = upstash.connect().queue("parts", LONG);
  await parts.open();
  const keys = async () =>
    ((await upstash.send("KEYS", "*")).result as string[]).filter((key) => /members|group|pending/.test(key));
  for (const id of ["done", "cancelled", "cleared"])
    await put(parts, ...group(parts, id, 1, { target: "ends" }));
  expect(await keys()).toHaveLength(5);
  await finish(parts);
  await parts.cancel!("cancelled1");
  await parts.clear!(["ready"]);
  expect(await keys()).toEqual([]);
});

test("an erased group's id is not kept for ever by the queue that its final job created", async () => {
  const [rows, reports] = [redis.name(), redis.name()].map((name) => queue<string>(name).handle(() => {}));
  const broker = redis.connect();
  const jobs = createJobs({ broker: () => broker, queues: [rows, reports], log() {} });
  await using _ = { [Symbol.asyncDispose]: () => jobs.close() };
  const key = "acme";
  const whenDone = jobFor(reports, "", { key });
  await jobs.enqueueMany(rows, [{ body: "", key }], { id: "acme:upload", whenDone });
  await jobs.drain();
  expect(await jobs.erase({ key })).toMatchObject({ refused: [] });
  const lasting = (await dumpRedis(redis.server)).filter(([, text]) => text.endsWith("(expires in -1 ms)"));
  expect(lasting.map(([name]) => name)).toContain(`eddy:{${reports.name}}:queue`);
  expect(lasting.filter(([, text]) => text.includes("acme:upload"))).toEqual([]);
});
