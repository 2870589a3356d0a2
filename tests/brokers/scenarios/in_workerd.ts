/** Runs scenarios in workerd, with the free plan's rules. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { resolve } from "node:path";
import type { RedisOverHttp } from "../../support/gateway.ts";
import { Workerd } from "../../support/workerd.ts";
import { ALL_SCENARIOS } from "./list.ts";
import { outcomeOf } from "./play.ts";
import { echo, expectOutcome } from "./run.ts";
import type { Progress, Scenario } from "./scenario.ts";

/** Registers a test for each scenario. Crons use `redis` if it is given, and objects otherwise. */
export function testInWorkerd(
  host: "cron drains" | "objects",
  scenarios: readonly Scenario[],
  redis?: () => Promise<RedisOverHttp>,
) {
  describe(`in ${host}${redis ? " on Redis" : ""}`, () => {
    let workerd: Workerd;
    beforeAll(async () => {
      const gateway = (await redis?.())?.gateway;
      workerd = await Workerd.start({
        entry: resolve(import.meta.dir, "worker.ts"),
        objects: { EDDY_QUEUE: host === "objects" ? "Runs" : "Stores" },
        bindings: {
          ECHO_URL: echo.url.href,
          ...(gateway && { REDIS_URL: gateway.url, REDIS_TOKEN: gateway.token }),
        },
        rules: { requests: 50, connections: 6, depth: 16, frozenClock: true },
      });
    });
    afterAll(() => workerd?.stop());

    for (const scenario of scenarios) {
      const index = ALL_SCENARIOS.indexOf(scenario);
      test(scenario.name, async () => {
        const outcome = await outcomeOf(scenario, workerd.json(`/start/${index}`), async () => {
          if (host === "cron drains") expect(await workerd.scheduled(String(index))).toBe("ok");
          return await workerd.json<Progress>(`/progress/${index}`);
        });
        expectOutcome(scenario, outcome);
      });
    }
  });
}
