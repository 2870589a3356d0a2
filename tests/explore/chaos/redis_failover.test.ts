/** Failovers of a cluster and of sentinels, and a moving slot, under load. */
import { describe, expect, test } from "bun:test";
import { send, startCluster, startSentinels } from "../../support/redis_groups.ts";
import { underLoad } from "../../support/redis_load.ts";
import { sharedTest } from "../../support/shared_test.ts";
import { sized } from "../../support/sized.ts";

const FLAWLESS = { failed: [], lost: 0, repeated: 0, dead: 0 };
/** The jobs whose acks a failover has lost come back after this time. */
const LEASE_MS = 8_000;

test("a slot that moves twice loses no job and fails no enqueue", async () => {
  await using cluster = await startCluster();
  const report = await underLoad("moving slot", cluster.url, async () => {
    for (let count = 0; count < 2; count++) {
      const move = await cluster.beginMove();
      while ((await move.moveKeys(3)) > 0);
      await move.finish();
    }
  });
  expect(report).toMatchObject(FLAWLESS);
});

describe.each([
  ["cluster", startCluster],
  ["sentinels", startSentinels],
] as const)("%s", (kind, start) => {
  const test = sharedTest(kind, ["cluster", "sentinels"]);
  test("a planned failover loses no job and fails no enqueue", async () => {
    await using group = await start();
    expect(await underLoad(`${kind}, planned`, group.url, () => group.failOver())).toMatchObject(FLAWLESS);
  });

  test.each(sized(["kill"], ["kill", "freeze"]) as ("kill" | "freeze")[])(
    "work goes on by itself after a %s of the primary",
    async (fault) => {
      await using group = await start();
      const [primary] = await group.pair();
      const report = await underLoad(`${kind}, ${fault}`, group.url, async () => await primary[fault]());
      expect(report.dead).toBe(0);
    },
  );

  test("work goes on with a replica that lacks the newest writes", async () => {
    await using group = await start();
    const [primary, replica] = await group.pair();
    const event = async (): Promise<void> => {
      await send(replica, "CONFIG SET masterauth wrong");
      await send(primary, "CLIENT KILL TYPE replica");
      await Bun.sleep(300);
      await primary.kill();
    };
    const report = await underLoad(`${kind}, kill with a lagging replica`, group.url, event, LEASE_MS);
    expect(report.dead).toBe(0);
  });
});
