// needs: nats
/** On NATS, the saves of runs overlap, and drains begin with large claims. The free plan's requests still last. */
import { expect, test } from "bun:test";
import { join } from "node:path";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { eventually } from "../../support/eventually.ts";
import { startNats } from "../../support/nats_server.ts";
import { sized } from "../../support/sized.ts";
import { Workerd } from "../../support/workerd.ts";
import { farAway } from "../busy/distance.ts";
import { startService } from "../busy/service.ts";

const RUNS = sized(40, 150);
const ROUND_TRIP_MS = sized(20, 100);
const STEPS = ["charge", "pack", "mail"];

test.each([
  ["crons", {}],
  ["the object", { EDDY_DRAINS: "EddyQueue" }],
])(
  "a backlog of runs repeats no step in %s",
  async (_, objects) => {
    await using stack = new AsyncDisposableStack();
    const service = stack.use(startService());
    const { url } = stack.adopt(await startNats(), (nats) => nats.stop());
    const jobs = stack.adopt(createJobs({ broker: url }), (app) => app.close());
    const orders = queue("orders");
    const bodyOf = (n) => STEPS.map((step) => `${service.url}/orders/${n}-${step}?ms=${(n * 7) % 50}`);
    await jobs.enqueueMany(
      orders,
      Array.from({ length: RUNS }, (_, n) => ({ body: bodyOf(n) })),
    );
    const workerd = await Workerd.start({
      entry: join(import.meta.dir, "repeated_steps_worker.ts"),
      bindings: { EDDY_BROKER: await farAway(url, stack, ROUND_TRIP_MS) },
      objects,
      flags: ["nodejs_compat"],
      rules: { requests: 50, connections: 6, frozenClock: true, steadyClock: true },
    });
    stack.defer(() => workerd.stop());

    const { failed } = await eventually(
      async () => {
        expect(await workerd.scheduled()).toBe("ok");
        await Bun.sleep(300);
        return jobs.counts(orders);
      },
      ({ ready, delayed, running }) => ready + delayed + running === 0,
    );
    const refused = (await workerd.records()).filter((record) => record.refused > 0);
    expect({
      calls: service.callsOf("orders").length,
      repeated: service.repeated(),
      failed,
      refused,
    }).toEqual({
      calls: RUNS * STEPS.length,
      repeated: 0,
      failed: 0,
      refused: [],
    });
  },
  600_000,
);
