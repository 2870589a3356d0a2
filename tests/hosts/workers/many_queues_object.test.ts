/** Tests the HTTP API of the template `workers` with many queues. */
import { expect, test } from "bun:test";
import { startTemplate } from "./free_plan.ts";
import { manyQueuesCases } from "./many_queues_cases.ts";

manyQueuesCases(() => ({}));

test("the list is whole with the 1,000 calls of objects that Cloudflare allows", async () => {
  await using app = await startTemplate({ queues: 60 });
  await app.workerd.json("/__rules", { method: "POST", body: JSON.stringify({ requests: 1_000 }) });
  const list = await app.get<{ queues: unknown[] }>("/v1/queues");
  expect([Object.keys(list), list.queues.length]).toEqual([["queues"], 60]);
});
