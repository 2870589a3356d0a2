import { afterAll, beforeAll } from "bun:test";
import { type RedisOverHttp, startRedisOverHttp } from "../../support/gateway.ts";
import { shareOf } from "../../support/share.ts";
import { testInWorkerd } from "./in_workerd.ts";
import { KEY_SCENARIOS } from "./keys.ts";
import { NAME_SCENARIOS } from "./names.ts";
import { MODES } from "./play.ts";
import { testScenarios } from "./run.ts";
import { WAIT_SCENARIOS } from "./waits.ts";
import { WORKFLOW_SCENARIOS } from "./workflows.ts";

let engine: RedisOverHttp;
beforeAll(async () => {
  engine = await startRedisOverHttp();
});
afterAll(() => engine?.stop());

for (const [turn, mode] of MODES.entries()) {
  const scenarios = shareOf([...KEY_SCENARIOS, ...WAIT_SCENARIOS, ...WORKFLOW_SCENARIOS], turn, MODES.length);
  testScenarios("Redis", mode, scenarios, async () => {
    await engine.server.command("FLUSHALL");
    return engine.connect();
  });
}
testInWorkerd("cron drains", [...KEY_SCENARIOS, ...WORKFLOW_SCENARIOS, ...NAME_SCENARIOS], async () => {
  await engine.server.command("FLUSHALL");
  return engine;
});
