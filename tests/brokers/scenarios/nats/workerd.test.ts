// needs: nats, release
/** Runs the scenarios on NATS in workerd, with the free plan's rules. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { type NatsServer, startNats } from "../../../support/nats_server.ts";
import { Workerd } from "../../../support/workerd.ts";
import { outcomeOf } from "../play.ts";
import { echo, expectOutcome } from "../run.ts";
import type { Progress } from "../scenario.ts";
import { NATS_SCENARIOS } from "./list.ts";

describe.each(["cron drains", "the object of EDDY_DRAINS"])("in %s", (mode) => {
  const isCron = mode === "cron drains";
  let nats: NatsServer;
  beforeAll(async () => {
    nats = await startNats();
  });
  afterAll(() => nats?.stop());

  for (const [index, scenario] of NATS_SCENARIOS.entries()) {
    test(scenario.name, async () => {
      const workerd = await Workerd.start({
        entry: `${import.meta.dir}/worker.ts`,
        flags: ["nodejs_compat"],
        objects: isCron ? {} : { EDDY_DRAINS: "EddyQueue" },
        bindings: { EDDY_BROKER: nats.url, ECHO_URL: echo.url.href, SCENARIO: `${index}` },
        rules: { requests: 50, connections: 6, frozenClock: true },
      });
      await using _ = { [Symbol.asyncDispose]: () => workerd.stop() };
      // The first poke starts the schedules.
      if (!isCron) await workerd.scheduled();
      const outcome = await outcomeOf(scenario, workerd.json("/start"), async () => {
        if (isCron) expect(await workerd.scheduled()).toBe("ok");
        return await workerd.json<Progress>("/progress");
      });
      expectOutcome(scenario, outcome);
    });
  }
});
