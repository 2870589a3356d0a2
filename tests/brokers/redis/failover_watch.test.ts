/** Wake-ups, cancels and published texts after the primary has changed. */
import { expect, test } from "bun:test";
import { RedisTcpBroker } from "../../../adapters/redis/tcp/mod.ts";
import { LONG } from "../../support/redis_fixture.ts";
import { type RedisGroup, startCluster, startSentinels } from "../../support/redis_groups.ts";
import { until } from "../../support/until.ts";

/** Runs each change, and expects a listener that sends nothing to follow the primary. */
async function expectNewsAfter(group: RedisGroup, ...changes: (() => Promise<void>)[]): Promise<void> {
  await using stack = new AsyncDisposableStack();
  const open = async () => {
    const broker = stack.adopt(new RedisTcpBroker({ url: group.url, onWarning: () => {} }), (one) =>
      one.close(),
    );
    const handle = broker.queue("mail", LONG);
    await handle.open();
    return handle;
  };
  const [listening, publishing, acting] = [await open(), await open(), await open()];
  for (const [at, change] of [...changes, undefined].entries()) {
    const id = `job-${at}`;
    const seen = new Set<string>();
    expect(await publishing.publish!(id, "unheard")).toBe(false);
    await listening.watch!(
      () => seen.add("wake"),
      () => seen.add("end"),
      (cancelled) => seen.add(cancelled),
    );
    const onPublish = (text: string): void => void seen.add(text);
    const watch = await listening.watchJob!(id, { endsOnly: false, forMs: 60_000, onChange() {}, onPublish });
    expect(await publishing.publish!(id, "text")).toBe(true);
    await acting.enqueue(id, [{ id, body: "1", headers: {}, priority: "normal", delayMs: 0, dedupe: true }]);
    await acting.claim({ leaseId: id, max: 1, waitMs: 0 });
    await acting.cancel!(id);
    await until("all news has arrived", () => seen.has("wake") && seen.has("text") && seen.has(id));
    if (change === undefined) return;
    await change();
    // Workers and readers subscribe again then.
    await until("the subscriptions have ended", () => seen.has("end") && watch.isPolling!());
    // Each broker follows by itself. A read waits for that, but a write to the old primary would fail.
    await Promise.all([listening, publishing, acting].map((handle) => handle.sizes!()));
  }
}

test("on a cluster, news arrives after a move and after a failover", async () => {
  await using cluster = await startCluster();
  await expectNewsAfter(cluster, async () => (await cluster.beginMove()).finish(), cluster.failOver);
});

test("with sentinels, news arrives after a failover", async () => {
  await using group = await startSentinels();
  await expectNewsAfter(group, group.failOver);
});
