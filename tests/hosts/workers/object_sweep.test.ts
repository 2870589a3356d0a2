/** A queue's object deletes the pages of runs by itself. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { resolve } from "node:path";
import { until } from "../../support/until.ts";
import { Workerd } from "../../support/workerd.ts";

let workerd: Workerd;
beforeAll(async () => {
  const entry = resolve(import.meta.dir, "object_sweep_worker.ts");
  workerd = await Workerd.start({ entry, objects: { PLAIN: "Plain", SCHEDULED: "Scheduled" } });
});
afterAll(() => workerd?.stop());

test.each(["PLAIN", "SCHEDULED"])("%s: pages go after run.continue, and after their job", async (binding) => {
  const call = (action = "") => workerd.json<{ status?: string; stored: number }>(`/${binding}/${action}`);
  await call("run");
  await until("the first journal is gone", async () =>
    Bun.deepEquals(await call(), { status: "done", stored: 0 }),
  );
  expect((await call("leave")).stored).toBeLessThanOrEqual(2);
  await until("the leftover is gone", async () => (await call()).stored === 0);
});
