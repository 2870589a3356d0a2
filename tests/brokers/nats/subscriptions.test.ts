/** A server that allows 100 subscriptions for each connection, as Synadia's free plan does. */
import { expect, test } from "bun:test";
import { drain, idsOf, job, put } from "../../../adapters/conformance/steps.ts";
import { natsForFile } from "../../support/nats_fixture.ts";
import { tapped } from "../../support/nats_tap.ts";
import { until } from "../../support/until.ts";

const nats = natsForFile(undefined, { config: "max_subscriptions: 100" });
const IDS = idsOf("job", 150);

async function open() {
  let sent = "";
  const openWebSocket = tapped((text) => (sent += text));
  const queue = await nats.open(nats.name(), { openWebSocket }, { requestTimeoutMs: 20_000 });
  return { queue, subscriptions: () => sent.match(/^SUB /gm)?.length };
}

test("150 simultaneous enqueues share one subscription, and each gets its own reply", async () => {
  const { queue, subscriptions } = await open();
  const taken = IDS.filter((_, at) => at % 3 === 0);
  await queue.enqueue(
    "first",
    taken.map((id) => job(id, { dedupe: true })),
  );
  const results = await Promise.all(IDS.map((id) => queue.enqueue(id, [job(id, { dedupe: true })])));
  expect(results.flat()).toEqual(IDS.map((id) => ({ id, duplicate: taken.includes(id) })));
  expect(subscriptions()).toBe(1);
  expect(await drain(queue)).toHaveLength(150);
});

test("150 watched jobs leave room for a worker's subscriptions, and closed ones for new watches", async () => {
  const { queue, subscriptions } = await open();
  const watch = (id: string) => queue.watchJob!(id, { endsOnly: true, forMs: 60_000, onChange() {} });
  const watches = await Promise.all(IDS.map(watch));
  await put(queue, "a");
  expect(await drain(queue)).toHaveLength(1);
  const before = subscriptions()!;
  expect(before).toBeLessThan(100);
  for (const one of watches) await one.close();
  await watch("a");
  expect(subscriptions()).toBe(before + 1);
});

test("a connection that needs more subscriptions than the server allows warns once", async () => {
  const warnings: string[] = [];
  const broker = nats.connect({ onWarning: (text) => warnings.push(text) });
  const settings = { leaseMs: 60_000, requestTimeoutMs: 20_000, dedupeWindowMs: 60_000 };
  const queue = broker.queue(nats.name(), settings);
  await queue.open();
  await put(queue, "a");
  await drain(queue);
  expect(warnings).toEqual([]);
  // Each waiting pull has a subscription.
  const stop = new AbortController();
  const waits = idsOf("lease", 110).map((leaseId) =>
    queue.claim({ leaseId, max: 1, waitMs: 20_000, signal: stop.signal }),
  );
  await until("it warns", () => warnings.length > 0);
  stop.abort();
  await Promise.allSettled([...waits, broker.close()]);
  expect(warnings).toEqual([expect.stringContaining("Raise max_subscriptions")]);
});
