/** A cancel by key finds the runs that have begun, but that no worker has listed yet. */
import { expect, test } from "bun:test";
import { queue } from "../../../src/mod.ts";
import { app } from "./app.ts";

test("a run in its first second is cancelled, and counted once", async () => {
  const one = await app("worker", async (run, { io, see }) => {
    if (run.key === undefined) return;
    await run.step("first", () => io(900));
    await run.step("second", () => see("second"));
  });
  // The producer does not know that this queue has a workflow, so it lists nothing.
  await one.jobs.enqueue(queue("runs"), null, { id: "unlisted", key: "ada" });
  await one.work(5_000, async () => {
    await one.platform.sleep(100);
    expect(await one.jobs.bulk("cancel", { queue: one.runs, key: "ada" })).toEqual({
      changed: 1,
      refused: [],
    });
  });
  expect([(await one.jobs.find(one.runs, "unlisted"))?.run?.status, one.seen]).toEqual(["cancelled", []]);
});
