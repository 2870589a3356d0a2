import { expect, test } from "bun:test";
import { resolve } from "node:path";
import { eventually } from "../../support/eventually.ts";
import { Workerd } from "../../support/workerd.ts";

test("an app's listener is called in its object, a cron route, a background drain and a cron", async () => {
  const entry = resolve(import.meta.dir, "app_events_worker.ts");
  const workerd = await Workerd.start({ entry, objects: { EDDY_QUEUE: "Queues" } });
  try {
    const ids = ["object", "route", "budget"];
    const dead = () => workerd.json<string[]>("/");
    for (const id of ids) {
      await workerd.json(`/${id}`, { headers: { authorization: "Bearer secret" } });
      await eventually(dead, (heard) => heard.includes(id));
    }
    expect(await dead()).toEqual(ids);
    expect(await workerd.scheduled()).toBe("ok");
    expect(await dead()).toEqual([...ids, "left"]);
  } finally {
    await workerd.stop();
  }
});
