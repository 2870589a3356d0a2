import { expect, test } from "bun:test";
import { PARENT_HEADER } from "../../../src/broker.ts";
import { noStrayRejections, World } from "../../support/world.ts";

noStrayRejections();

test.each([
  ["a child's verdict leaves at once", { [PARENT_HEADER]: "parents|one" }, 1],
  ["another job's verdict waits for a request", {}, 2],
])("beside a long job, %s", async (_, headers, held) => {
  const world = new World();
  await world.add(1, { id: "long" });
  await world.add(1, { id: "short", headers });
  await world.start((job) => world.platform.sleep(job.id === "long" ? 10_000 : 500), { concurrency: 4 });
  await world.until(() => world.told("finished").length > 0);
  await world.platform.pass(100);
  expect((await world.sizes()).held).toBe(held);
});
