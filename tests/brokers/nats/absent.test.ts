/**
 * Tests queues whose streams do not exist, or no longer: each verb reports that, and retries leave nothing
 * behind.
 */
import { describe, expect, test } from "bun:test";
import { ids, put, take } from "../../../adapters/conformance/steps.ts";
import { NatsBroker, type NatsBrokerOptions } from "../../../adapters/nats/mod.ts";
import type { BrokerQueue } from "../../../src/broker.ts";
import { BrokerError, BrokerRefusedError, QueueAbsentError } from "../../../src/errors.ts";
import { LONG, natsForFile } from "../../support/nats_fixture.ts";
import { startNats } from "../../support/nats_server.ts";
import { tapped } from "../../support/nats_tap.ts";

const nats = natsForFile();

const VERBS: readonly (readonly [string, (queue: BrokerQueue) => Promise<unknown> | undefined])[] = [
  ["claim", (queue) => take(queue)],
  ["enqueue", (queue) => put(queue, "a")],
  ["sizes", (queue) => queue.sizes?.()],
  ["peek", (queue) => queue.peek?.("ready", 1)],
  ["peek", (queue) => queue.peek?.("dead", 1)],
  ["clear", (queue) => queue.clear?.(["ready"])],
  ["clear", (queue) => queue.clear?.(["dead"])],
  ["redrive", (queue) => queue.redrive?.({ limit: 1 })],
  ["pause", (queue) => queue.pause?.()],
];

async function failure(verb: Promise<unknown> | undefined): Promise<unknown> {
  return verb?.then(
    () => undefined,
    (error: unknown) => error,
  );
}

/** Returns an open queue whose streams are gone, and which does not create them again. */
async function withoutStreams(options: Partial<NatsBrokerOptions> = {}): Promise<BrokerQueue> {
  const name = nats.name();
  await nats.open(name);
  const queue = await nats.open(name, options, { create: false });
  for (const kind of ["JOBS", "DEAD"]) await nats.operator.api(`STREAM.DELETE.EDDY_${kind}_${name}`);
  return queue;
}

test.each(VERBS)("%s, without a stream: the error is a BrokerError and names the verb", async (verb, act) => {
  const error = await failure(act(await withoutStreams()));
  expect(error).toBeInstanceOf(BrokerError);
  expect(error).toMatchObject({ name: "BrokerError", broker: "nats", verb });
  expect((error as Error).message).toStartWith(`Cannot ${verb === "sizes" ? "count the jobs" : verb}: `);
});

test("if JetStream is temporarily unavailable, connected clients get a temporary error", async () => {
  const own = await startNats();
  const broker = new NatsBroker({ url: own.url });
  try {
    const queue = broker.queue("q", LONG);
    await queue.open();
    await put(queue, "a");
    await own.restart(false);
    let error: unknown;
    const deadline = performance.now() + 10_000;
    while (!String(error).includes("has no JetStream")) {
      if (performance.now() > deadline) throw error;
      error = await failure(take(queue));
    }
    expect(error).toBeInstanceOf(BrokerError);
    expect(error).not.toBeInstanceOf(BrokerRefusedError);
    await own.restart();
    expect(ids(await take(queue))).toEqual(["a"]);
  } finally {
    await broker.close();
    await own.stop();
  }
});

test("a worker that retries while its stream is missing subscribes once per connection", async () => {
  let subscriptions = 0;
  const openWebSocket = tapped((text) => {
    subscriptions += text.split("SUB eddy.").length - 1;
  });
  const queue = await withoutStreams({ openWebSocket });
  for (let n = 0; n < 5; n++) expect(await failure(take(queue))).toBeInstanceOf(BrokerError);
  // The subscriptions to new jobs and to the pause.
  expect(subscriptions).toBe(2);
});

describe("peek and the like", () => {
  const LOOK = { create: false } as const;

  async function streams(name: string): Promise<string[]> {
    const found = await nats.operator.api<{ streams: string[] | null }>("STREAM.NAMES");
    return (found.streams ?? []).filter((stream) => stream.endsWith(`_${name}`)).sort();
  }

  test("create nothing, and report a queue or a stream that is missing", async () => {
    const name = nats.name();
    const error = await failure(nats.open(name, {}, LOOK));
    expect(error).toBeInstanceOf(QueueAbsentError);
    expect((error as Error).message).toBe(
      `Cannot open queue ${name}: the server has no stream EDDY_JOBS_${name}. Check the queue's name, or enqueue a job first`,
    );
    expect(await streams(name)).toEqual([]);
    await nats.open(name);
    await nats.operator.api(`STREAM.DELETE.EDDY_DEAD_${name}`);
    expect(String(await failure(nats.open(name, {}, LOOK)))).toContain(`has no stream EDDY_DEAD_${name}.`);
    expect(await streams(name)).toEqual([`EDDY_JOBS_${name}`]);
  });

  test("do not change an existing queue", async () => {
    const name = nats.name();
    await put(await nats.open(name), "a");
    const look = await nats.open(name, {}, { ...LOOK, dedupeWindowMs: LONG.dedupeWindowMs * 2 });
    expect(ids((await look.peek?.("ready", 10)) ?? [])).toEqual(["a"]);
    expect(await look.sizes?.()).toMatchObject({ ready: 1, dead: 0 });
    const info = await nats.operator.api<{ config: { duplicate_window: number } }>(
      `STREAM.INFO.EDDY_JOBS_${name}`,
    );
    expect(info.config.duplicate_window).toBe(LONG.dedupeWindowMs * 1e6);
  });
});
