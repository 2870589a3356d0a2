// needs: nothing
/** The remedies that the route for problems names are accepted, and end the problems. */
import { expect, test } from "bun:test";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";

test("a failed undo is resumed, its run is then restarted, and a child follows its parent", async () => {
  let isBroken = true;
  const work = () => (isBroken ? Promise.reject(new Error("down")) : undefined);
  const once = { maxAttempts: 1 };
  const labels = queue("labels").workflow((run) => run.step("print", work), once);
  const parcels = queue("parcels").workflow((run) => run.invoke("label", labels, {}), once);
  const orders = queue("orders").workflow(async (run) => {
    await run.step("charge", () => {}, { undo: work });
    await run.step("ship", work);
  }, once);
  const jobs = createJobs({ queues: [labels, parcels, orders], broker: "memory:", log: () => {} });
  await using _ = { [Symbol.asyncDispose]: () => jobs.close() };
  const route = jobs.dashboard({ authorize: () => true });
  const remediesAfterDrain = async () => {
    await jobs.drain();
    const found = ["labels", "parcels", "orders"].map(async (name) => {
      const { problems } = await (
        await route(new Request(`http://localhost/v1/queues/${name}/problems`))
      ).json();
      return problems.map(({ kind, remedies }) => `${name} ${kind}: ${remedies}`);
    });
    return (await Promise.all(found)).flat().sort();
  };

  await Promise.all([jobs.enqueue(parcels, {}), jobs.enqueue(orders, {})]);
  expect(await remediesAfterDrain()).toEqual([
    "labels failed: parent",
    "orders failed: resume",
    "orders notUndone: resume",
    "parcels failed: resume",
  ]);
  isBroken = false;
  const resumed = await jobs.bulk("resume", { queue: [parcels, orders], state: "failed" });
  expect(resumed).toEqual({ changed: 2, refused: [] });
  expect(await remediesAfterDrain()).toEqual(["orders failed: restart"]);
  const restarted = await jobs.bulk("restart", { state: "failed", until: Date.now() + 1 });
  expect(restarted).toEqual({ changed: 1, refused: [] });
  expect(await remediesAfterDrain()).toEqual([]);
  expect((await jobs.list({ state: "done" })).runs).toHaveLength(3);
});
