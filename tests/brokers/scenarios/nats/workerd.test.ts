// needs: nats, release
/** Runs the scenarios on NATS in workerd, with the free plan's rules. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { startNats } from "../../../support/nats_server.ts";
import { Workerd } from "../../../support/workerd.ts";
import { outcomeOf } from "../play.ts";
import { echo, expectOutcome } from "../run.ts";
import type { Progress } from "../scenario.ts";
import { NATS_SCENARIOS } from "./list.ts";

describe.each(["cron drains", "a consumer object"])("in %s", (mode) => {
  const isCron = mode === "cron drains";
  const stack = new AsyncDisposableStack();
  let workerd: Workerd;
  beforeAll(async () => {
    const nats = stack.adopt(await startNats(), (one) => one.stop());
    workerd = await Workerd.start({
      entry: `${import.meta.dir}/worker.ts`,
      flags: ["nodejs_compat"],
      objects: isCron ? {} : { CONSUMER: "Consumer" },
      bindings: { NATS_URL: nats.url, ECHO_URL: echo.url.href },
      rules: { requests: 50, connections: 6, frozenClock: true },
    });
    stack.defer(() => workerd.stop());
  });
  afterAll(() => stack.disposeAsync());

  for (const [index, scenario] of NATS_SCENARIOS.entries()) {
    test(scenario.name, async () => {
      await workerd.json(`/load/${index}`);
      const outcome = await outcomeOf(scenario, workerd.json("/start"), async () => {
        if (isCron) expect(await workerd.scheduled()).toBe("ok");
        return await workerd.json<Progress>("/progress");
      });
      expectOutcome(scenario, outcome);
    });
  }
});
