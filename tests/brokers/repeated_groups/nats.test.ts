/** NATS stores members one by one, and their count after them. */
import { expect, setSystemTime, test } from "bun:test";
import { createJobs, jobFor, queue } from "../../../runtimes/app/mod.ts";
import { natsForFile } from "../../support/nats_fixture.ts";
import { DyingClient, sweep } from "../../support/nats_state.ts";
import { until } from "../../support/until.ts";
import { natsHarness } from "../conformance/harnesses.ts";
import { atRequest, failing, rowsOf } from "./outages.ts";
import { testRepeatedGroups } from "./run.ts";

const nats = natsForFile();

testRepeatedGroups(
  natsHarness(async () => ({ connect: () => nats.connect(), passMs: Bun.sleep, async stop() {} })),
);

function importer() {
  const ran = [];
  const rows = queue(nats.name(), { dedupeWindow: 100 }).handle((job) => void ran.push(job.body));
  const appOn = (broker) => createJobs({ queues: [rows], broker: () => broker, log() {} });
  const add = (app, members) =>
    app.enqueueMany(rows, members, { id: "a", whenDone: jobFor(rows, "summary") });
  return { ran, rows, appOn, add, jobs: appOn(nats.connect()) };
}

test.each([
  ["have run", {}],
  ["have run", { key: "acme" }],
  ["still wait", {}],
  ["still wait", { key: "acme" }],
])(
  "a producer dies after any write, and the stored members %s when the server has forgotten their ids: %j",
  async (state, options) => {
    for (let writes = 0; ; writes += 1) {
      const { ran, rows, appOn, add, jobs } = importer();
      const drain = () => jobs.drain({ budget: { maxWait: 0 } });
      await drain();
      const client = new DyingClient();
      client.writesLeft = writes;
      const dying = appOn(nats.connect({ openWebSocket: client.openWebSocket }));
      if (await client.survives(add(dying, rowsOf(3, options)))) return expect(writes).toBeGreaterThan(5);
      if (state === "have run") {
        await drain();
        await sweep(nats, rows.name);
      }
      await Bun.sleep(400);
      await add(jobs, rowsOf(3, options));
      await until("the summary", () => drain().then(() => ran.includes("summary")));
      await drain();
      expect(ran.slice(0, 3).sort(), `after ${writes} writes`).toEqual([0, 1, 2]);
      expect(ran.slice(3), `after ${writes} writes`).toEqual(["summary"]);
      expect(await jobs.groups(rows)).toEqual([]);
      await jobs.close();
    }
  },
  180_000,
);

test("a repeat is refused once the ids of uncounted members may be free", async () => {
  const { appOn, add, jobs } = importer();
  const producer = appOn(failing(nats.connect(), atRequest(6, "never arrives")));
  await expect(add(producer, rowsOf(101))).rejects.toMatchObject({ accepted: 100, uncertain: 1 });
  setSystemTime(Date.now() + 73 * 3_600_000);
  const error = await add(jobs, rowsOf(101)).catch((error) => error);
  setSystemTime();
  expect(error.message).toContain("it has its first 100 members, but the broker no longer knows");
});
