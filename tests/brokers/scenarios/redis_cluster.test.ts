import { afterAll, beforeAll } from "bun:test";
import { RedisTcpBroker } from "../../../adapters/redis/tcp/mod.ts";
import { type RedisCluster, startCluster } from "../../support/redis_groups.ts";
import { shareOf } from "../../support/share.ts";
import { sized } from "../../support/sized.ts";
import { MODES } from "./play.ts";
import { testScenarios } from "./run.ts";
import { WAIT_SCENARIOS } from "./waits.ts";
import { WORKFLOW_SCENARIOS } from "./workflows.ts";

let cluster: RedisCluster;
let serial = 0;
beforeAll(async () => {
  cluster = await startCluster();
});
afterAll(() => cluster?.[Symbol.asyncDispose]());

for (const [turn, mode] of MODES.entries()) {
  // The prefixes spread the scenarios over the primaries.
  testScenarios(
    "a Redis Cluster",
    mode,
    shareOf([...sized([], WAIT_SCENARIOS), ...WORKFLOW_SCENARIOS], turn, MODES.length),
    () => new RedisTcpBroker({ url: `${cluster.url}?prefix=app${serial++}`, onWarning: () => {} }),
  );
}
