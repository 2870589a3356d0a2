// needs: redis, nats, history
/** During a deploy, a Worker and the objects of `EDDY_DRAINS` may run different releases. */
import { afterAll, describe, expect, test } from "bun:test";
import { copyFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { BROKERS } from "../hosts/workers/drains_app.ts";
import { deployObjects, jobsNamed, named } from "../hosts/workers/own_objects_app.ts";
import { ROOT, unpack } from "./stored/releases.ts";

const release = unpack("99d39dbd");
afterAll(() => release[Symbol.dispose]());
// Only a build writes the dashboard's files.
const ASSETS = "src/http/dashboard/assets.ts";
copyFileSync(join(ROOT, ASSETS), join(release.root, ASSETS));

function deployMixed(broker, worker, object, options) {
  const entry = join(release.root, `${worker}_worker.ts`);
  writeFileSync(
    entry,
    `import * as released from "./runtimes/app/workers_nats.ts";
    import * as current from "${ROOT}/runtimes/app/workers_nats.ts";
    import { appOf, workerOf } from "${ROOT}/tests/hosts/workers/own_objects_program.ts";
    const apps = { old: appOf(released, {}), new: appOf(current) };
    const worker = workerOf(apps.${worker}, apps.${object}.jobs);
    export const { EddyQueue } = worker;
    export default worker.handler;`,
  );
  return deployObjects(broker, { mails: {}, calls: { concurrency: 8 } }, options, { entry });
}

describe.each(["Redis", "NATS"])("on %s", (kind) => {
  test("a Worker of 0.7.0 reaches today's objects without a cron", async () => {
    await using broker = await BROKERS[kind]();
    await using app = await deployMixed(broker, "old", "new", {
      objects: { calls: 2 },
      locationHint: "weur",
    });
    await app.fill("calls", jobsNamed(named("held", 12)), 8);
    await app.call("enqueue", "mails", { name: "mail" });
    await app.saw("mail");
    await app.finish("calls");
    expect([app.service.mostOpen, app.effects.size, app.repeated()]).toEqual([8, 13, []]);
  });

  test("today's Worker reaches the object of 0.7.0, and its cron runs the queues with new objects", async () => {
    await using broker = await BROKERS[kind]();
    await using app = await deployMixed(broker, "new", "old", { objects: { calls: 2 } });
    await app.call("enqueue", "mails", { name: "mail" });
    await app.saw("mail");
    await app.call("enqueueMany", "calls", jobsNamed(named("call", 12)));
    expect(await app.workerd.scheduled()).toBe("ok");
    await app.saw(...named("call", 12), "error.wake");
    expect([app.effects.size, app.repeated()]).toEqual([14, []]);
    const { findings } = await app.post("/v1/doctor", {}, { "eddy-progress": "true" });
    expect(findings.find(({ check }) => check === "distance").fix).toContain("old code");
  });
});
