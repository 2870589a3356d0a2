/** Tests that a success counts in an object, although its handler blocked the event loop beyond its lease. */
import { expect, test } from "bun:test";
import { resolve } from "node:path";
import { until } from "../../support/until.ts";
import { Workerd } from "../../support/workerd.ts";

test("a child that outlasts its lease answers its parent once, also after a restart", async () => {
  const workerd = await Workerd.start({
    entry: resolve(import.meta.dir, "late_success_worker.ts"),
    objects: { EDDY_QUEUE: "EddyQueue" },
    rules: { requests: 50, connections: 6 },
  });
  try {
    const expected: string[] = [];
    for (const path of ["/enqueue", "/restart"]) {
      expected.push("heavy", "follow-up");
      let seen = await workerd.json(path);
      await until("the run has ended", async () => {
        seen = await workerd.json("/");
        return seen.errors.length > 0 || (seen.state === "done" && seen.ran.length >= expected.length);
      });
      expect(seen).toEqual({ ran: expected, errors: [], state: "done", result: "work done" });
    }
  } finally {
    await workerd.stop();
  }
}, 120_000);
