import { expect, test } from "bun:test";
import { resolve } from "node:path";
import { until } from "../../support/until.ts";
import { Workerd } from "../../support/workerd.ts";

test("in Durable Objects without nodejs_compat, a cancel by key spares a refund and its receipt", async () => {
  const workerd = await Workerd.start({
    entry: resolve(import.meta.dir, "undo_jobs_worker.ts"),
    objects: { EDDY_QUEUE: "EddyQueue" },
  });
  try {
    await workerd.json("/order");
    await until("the order sleeps", async () => (await workerd.json("/orders")).delayed === 1);
    expect(await workerd.json("/cancel")).toEqual({ changed: 1, refused: [] });
    await until("the refund is done", async () => (await workerd.json("/refund")) === "done");
    expect(await workerd.json("/cancel")).toMatchObject({ changed: 0, refused: [{ id: "receipt" }] });
  } finally {
    await workerd.stop();
  }
}, 120_000);
