/** Runs each scenario in a long-lived worker, and with the free plan's rules in crons and in objects. */

import { afterAll } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { MemoryBroker } from "../../../adapters/memory.ts";
import { bunSqlite } from "../../../adapters/sqlite/bun_driver.ts";
import { SqliteBroker } from "../../../adapters/sqlite/mod.ts";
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
testScenarios("SQLite", "drains", [...KEY_SCENARIOS, ...WAIT_SCENARIOS, ...WORKFLOW_SCENARIOS], sqlite);
for (const mode of MODES)
  testScenarios(
    "memory",
    mode,
    [...KEY_SCENARIOS, ...WAIT_SCENARIOS],
    () => new MemoryBroker({ now: () => performance.now(), wallNow: Date.now }),
  );

testInWorkerd("cron drains", SCENARIOS);
testInWorkerd("objects", SCENARIOS);
