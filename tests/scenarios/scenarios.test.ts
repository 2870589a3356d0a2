/** Runs each scenario in a long-lived worker, and with the free plan's rules in crons and in objects. */

import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { MemoryBroker } from "../../adapters/memory.ts";
import { bunSqlite } from "../../adapters/sqlite/bun_driver.ts";
import { SqliteBroker } from "../../adapters/sqlite/mod.ts";
import { Workerd } from "../support/workerd.ts";
import { SCENARIOS } from "./list.ts";
import { MODES, outcomeOf } from "./play.ts";
import { echo, expectOutcome, testScenarios } from "./run.ts";
import type { Progress } from "./scenario.ts";
import { WAIT_SCENARIOS } from "./waits.ts";

const folder = mkdtempSync(join(tmpdir(), "eddy-scenarios-"));
afterAll(() => rmSync(folder, { recursive: true }));

const sqlite = () => new SqliteBroker({ database: bunSqlite({ file: join(folder, crypto.randomUUID()) }) });
testScenarios("SQLite", "a long-lived worker", SCENARIOS, sqlite);
testScenarios("SQLite", "drains", WAIT_SCENARIOS, sqlite);
for (const mode of MODES)
  testScenarios(
    "memory",
    mode,
    WAIT_SCENARIOS,
    () => new MemoryBroker({ now: () => performance.now(), wallNow: Date.now }),
  );

describe.each([
  ["in cron drains", "Stores"],
  ["in objects", "Runs"],
])("%s", (_, className) => {
  let workerd: Workerd;
  beforeAll(async () => {
    workerd = await Workerd.start({
      entry: resolve(import.meta.dir, "worker.ts"),
      objects: { EDDY_QUEUE: className },
      bindings: { ECHO_URL: echo.url.href },
      rules: { requests: 50, connections: 6, frozenClock: true },
    });
  });
  afterAll(() => workerd?.stop());

  for (const [index, scenario] of SCENARIOS.entries()) {
    test(scenario.name, async () => {
      const outcome = await outcomeOf(scenario, workerd.json(`/start/${index}`), async () => {
        if (className === "Stores") expect(await workerd.scheduled(String(index))).toBe("ok");
        return await workerd.json<Progress>(`/progress/${index}`);
      });
      expectOutcome(scenario, outcome);
    });
  }
});
