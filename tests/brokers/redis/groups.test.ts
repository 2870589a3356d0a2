import { expect, test } from "bun:test";
import { finish, group } from "../../../adapters/conformance/group_steps.ts";
import { put } from "../../../adapters/conformance/steps.ts";
import { LONG, redisForFile } from "../../support/redis_fixture.ts";
import { upstashForFile } from "../../support/upstash_model.ts";

const upstash = upstashForFile(redisForFile());

test("groups leave no key, however they end", async () => {
  const queue = upstash.connect().queue("parts", LONG);
  await queue.open();
  const keys = async () =>
    ((await upstash.send("KEYS", "*")).result as string[]).filter((key) => /members|group|pending/.test(key));
  for (const id of ["done", "cancelled", "cleared"])
    await put(queue, ...group(queue, id, 1, { target: "ends" }));
  expect(await keys()).toHaveLength(5);
  await finish(queue);
  await queue.cancel!("cancelled1");
  await queue.clear!(["ready"]);
  expect(await keys()).toEqual([]);
});
