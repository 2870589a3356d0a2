// needs: redis, nats, history
/** During a deploy, a Worker and its Durable Objects may run different releases. */
import { afterAll, describe, expect, test } from "bun:test";
import { copyFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { BROKERS } from "../hosts/workers/drains_app.ts";
import { deployObjects, jobsNamed, named } from "../hosts/workers/own_objects_app.ts";
import { Workerd } from "../support/workerd.ts";
import { PREVIOUS_RELEASE, ROOT, unpack } from "./stored/releases.ts";

const release = unpack(PREVIOUS_RELEASE);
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
    const apps = { old: appOf(released), new: appOf(current) };
    const worker = workerOf(apps.${worker}, apps.${object}.jobs);
    export const { EddyQueue } = worker;
    export default worker.handler;`,
  );
  return deployObjects(broker, { mails: {}, calls: { concurrency: 8 } }, options, { entry });
}

const PAIRS = [
  ["old", "new"],
  ["new", "old"],
];

describe.each(["Redis", "NATS"])("on %s", (kind) => {
  test.each(PAIRS)(
    "the %s Worker reaches the %s objects of EDDY_DRAINS without a cron",
    async (worker, object) => {
      await using broker = await BROKERS[kind]();
      await using app = await deployMixed(broker, worker, object, {
        objects: { calls: 2 },
        locationHint: "weur",
      });
      await app.fill("calls", jobsNamed(named("held", 12)), 8);
      await app.call("enqueue", "mails", { name: "mail" });
      await app.saw("mail");
      await app.finish("calls");
      expect([app.service.mostOpen, app.effects.size, app.repeated()]).toEqual([8, 13, []]);
    },
  );
});

test.each(PAIRS)(
  "the %s Worker manages and runs the jobs in the %s objects of EDDY_QUEUE",
  async (worker, object) => {
    const entry = join(release.root, `${worker}_queues.ts`);
    writeFileSync(
      entry,
      `import * as released from "./runtimes/app/workers.ts";
    import * as current from "${ROOT}/runtimes/app/cloudflare.ts";
    import * as releasedParts from "./runtimes/workers/mod.ts";
    import * as currentParts from "${ROOT}/runtimes/cloudflare/mod.ts";
    import { workerOf } from "${import.meta.dir}/mixed_objects_worker.ts";
    const code = { old: { ...releasedParts, ...released }, new: { ...currentParts, ...current } };
    export const { EddyQueue, handler } = workerOf(code.${worker}, code.${object});
    export default handler;`,
    );
    const workerd = await Workerd.start({ entry, objects: { EDDY_QUEUE: "EddyQueue" } });
    expect(await workerd.json("/").finally(() => workerd.stop())).toEqual({
      cancelled: "held",
      left: null,
      result: ["charged", "paid", "packed"],
      steps: ["charge"],
      again: ["charged", "again", "packed"],
    });
  },
);
