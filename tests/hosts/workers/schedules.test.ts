/** Tests a schedule whose queue is in a Durable Object. */

import { expect, test } from "bun:test";
import { resolve } from "node:path";
import { until } from "../../support/until.ts";
import { Workerd } from "../../support/workerd.ts";

const TOKEN = "test-token";
const headers = { "content-type": "application/json", authorization: `Bearer ${TOKEN}` };

test("the first request starts the schedules, and the object goes on by itself", async () => {
  const workerd = await Workerd.start({
    entry: resolve(import.meta.dir, "schedules_worker.ts"),
    bindings: { EDDY_TOKEN: TOKEN },
    objects: { EDDY_QUEUE: "EddyQueue" },
  });
  try {
    const ran = () => workerd.json<string[]>("/test/ran");
    await Bun.sleep(1_500);
    expect(await ran()).toEqual([]);
    await workerd.json("/health");
    await until("five jobs ran", async () => (await ran()).length >= 5);
    const dueTimes = async () => (await ran()).map((id) => Date.parse(id.split("@")[1] ?? ""));
    const times = await dueTimes();
    expect(times).toEqual(times.map((_, n) => (times[0] as number) + n * 1_000));

    const post = (path: string, body?: object) =>
      workerd.json(`/v1/queues/feeds/${path}`, { method: "POST", headers, body: JSON.stringify(body) });
    expect(await post("clear", { states: ["delayed"] })).toMatchObject({ cleared: 0 });
    await post("schedules/refresh/pause");
    await post("schedules/refresh/resume");
    const resumedAt = Date.now();
    await until("it goes on", async () => (await dueTimes()).some((time) => time > resumedAt));

    const { schedules } = await workerd.json<{ schedules: { name: string }[] }>(
      "/v1/queues/feeds/schedules",
      {
        headers,
      },
    );
    expect(schedules.map(({ name }) => name)).toEqual(["refresh"]);
    await workerd.json("/v1/queues/feeds/schedules/refresh/remove", { method: "POST", headers });
    const removedAt = Date.now();
    await Bun.sleep(2_500);
    expect((await dueTimes()).filter((time) => time > removedAt)).toEqual([]);
  } finally {
    await workerd.stop();
  }
});
