/** Runs each scenario in a long-lived worker, and with the free plan's rules in crons and in objects. */

import { afterAll } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { MemoryBroker } from "../../../adapters/memory.ts";
import { bunSqlite } from "../../../adapters/sqlite/bun_driver.ts";
import { SqliteBroker } from "../../../adapters/sqlite/mod.ts";
import { shareOf } from "../../support/share.ts";
import { testInWorkerd } from "./in_workerd.ts";
import { KEY_SCENARIOS } from "./keys.ts";
import { SCENARIOS } from "./list.ts";
import { MODES } from "./play.ts";
import { testScenarios } from "./run.ts";
import { WAIT_SCENARIOS } from "./waits.ts";
import { WORKFLOW_SCENARIOS } from "./workflows.ts";

const folder = mkdtempSync(join(tmpdir(), "eddy-scenarios-"));
afterAll(() => rmSync(folder, { recursive: true }));

const sqlite = () => new SqliteBroker({ database: bunSqlite({ file: join(folder, crypto.randomUUID()) }) });
testScenarios("SQLite", "a long-lived worker", SCENARIOS, sqlite);
testScenarios(
  "SQLite",
  "drains",
  shareOf([...KEY_SCENARIOS, ...WAIT_SCENARIOS, ...WORKFLOW_SCENARIOS], 1, 3),
  sqlite,
);
for (const [turn, mode] of MODES.entries())
  testScenarios(
    "memory",
    mode,
    shareOf([...KEY_SCENARIOS, ...WAIT_SCENARIOS], turn, MODES.length),
    () => new MemoryBroker({ now: () => performance.now(), wallNow: Date.now }),
  );

// These also run in cron drains on Redis.
const ON_REDIS = new Set([...KEY_SCENARIOS, ...WORKFLOW_SCENARIOS]);
const { onRedis = [], others = [] } = Object.groupBy(SCENARIOS, (one) =>
  ON_REDIS.has(one) ? "onRedis" : "others",
);
testInWorkerd("cron drains", [...others, ...shareOf(onRedis, 0, 3)]);
testInWorkerd("objects", SCENARIOS);
