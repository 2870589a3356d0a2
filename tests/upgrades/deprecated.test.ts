import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { MemoryBroker } from "../../adapters/memory.ts";
import { bunSqlite } from "../../adapters/sqlite/bun_driver.ts";
import { SqliteBroker } from "../../adapters/sqlite/mod.ts";
import { bunPlatform, chooseBroker, describeBroker, openBroker, serveHttp } from "../../runtimes/bun/mod.ts";
import { assertBrokerCan } from "../../src/define/options.ts";
import { type Broker, type HandlerOptions, queue } from "../../src/mod.ts";
import { defineWorker, Producer, resolveOptions } from "../support/parts.ts";
import { World } from "../support/world.ts";
import { eddy, scratch, startEddy } from "../surfaces/cli/process.ts";

const files = await scratch();
afterAll(() => files[Symbol.asyncDispose]());

const work = queue("work");
const resolved = (options: HandlerOptions) => resolveOptions(work.handle(() => {}, options));

describe("renew: false", () => {
  test.each([
    [2_000, 1],
    [4_000, 2],
  ])("never renews a lease of 3 s: a job of %d ms starts %d times", async (firstMs, starts) => {
    const world = new World();
    await world.add(1);
    const worker = await world.start((job) => world.takes(job.attempt === 1 ? firstMs : 1)(job), {
      leaseMs: 3_000,
      renew: false,
      concurrency: 2,
    });
    await world.untilEmpty();
    await world.platform.run(worker.stop());
    expect(world.told("started")).toHaveLength(starts);
    expect(world.told("renewed")).toEqual([]);
  });

  test("lets no job wait for a slot, or plan to outlast its lease", () => {
    expect(resolved({ renew: false })).toMatchObject({ renew: false, prefetch: 1, claimAhead: false });
    expect(() => resolved({ renew: false, prefetch: 2 })).toThrow("Set prefetch to 1");
    expect(() => resolved({ renew: false, timeoutMs: 30_000 })).toThrow("Raise lease,");
  });
});

test("an adapter's limits renewable and exclusive refuse the handlers that they rule out", async () => {
  const world = new World();
  const limits = { ...(await world.engineQueue()).limits, renewable: false, exclusive: true };
  const start = (options: HandlerOptions) => () =>
    assertBrokerCan("work", resolved(options), limits, world.broker);
  expect(start({})).toThrow("Set renew to false");
  expect(start({ renew: false, concurrency: 2 })).toThrow("one job at a time");
  expect(start({ renew: false })).not.toThrow();
});

test.each(["run", "callback"] as const)("a handler's function can be read and replaced as %s", (name) => {
  const [inner, handler] = [() => {}, () => {}];
  const plain = work.handleBatch(inner);
  expect(plain[name]).toMatchObject({ kind: "batch", handler: inner, batchSize: 16 });
  const [one] = defineWorker({
    queues: [{ ...plain, [name]: { kind: "batch", handler, batchSize: 3 } }],
  }).queues;
  expect(one?.handler.callback.handler).toBe(handler);
  expect(one?.handler.run.handler).toBe(handler);
  expect(one?.options).toMatchObject({ batchSize: 3, batchWaitMs: 0 });
});

describe.each([
  ["memory", (): Broker => new MemoryBroker({ now: () => 0 })],
  ["sqlite", (): Broker => new SqliteBroker({ database: bunSqlite({ file: files.file("port.sqlite") }) })],
])("the port on %s", (_, connect) => {
  const broker = connect();
  const port = broker.queue("work", { leaseMs: 30_000, requestTimeoutMs: 5_000, dedupeWindowMs: 0 });
  beforeAll(() => port.open());
  afterAll(() => broker.close());

  test("reports the deprecated capabilities and limits", () => {
    for (const one of ["peek", "clear", "redrive", "pause"] as const)
      expect(broker.capabilities).toContain(one);
    expect(port.limits).toMatchObject({ renewable: true, exclusive: false });
  });

  test("returns the newest memo to a claim with recall", async () => {
    const claim = { leaseId: "a", max: 1, waitMs: 0, recall: true };
    const reply = await port.exchange?.({ settle: [], renew: [], remember: "new", claim });
    expect(reply?.claimed?.memo).toBe("new");
    expect((await port.claim({ ...claim, leaseId: "b" })).memo).toBe("new");
    expect((await port.claim({ ...claim, leaseId: "c", recall: false })).memo).toBeUndefined();
  });

  test.each([true, false])("takes %p for a peek's withBodies", async (withBodies) => {
    await new Producer({ broker, platform: bunPlatform() }).enqueue(work, "body");
    expect(await port.peek?.("ready", 1, withBodies)).toEqual(await port.peek?.("ready", 1, { withBodies }));
  });
});

test("a subclass of Producer sees each enqueue, and `with` returns a Producer", async () => {
  const seen: string[] = [];
  class Watching extends Producer {
    override enqueueMany: Producer["enqueueMany"] = (to, jobs) => {
      seen.push(to.name);
      return super.enqueueMany(to, jobs);
    };
  }
  const memory = new MemoryBroker({ now: () => 0 });
  const broker = Object.assign(memory, { within: (): Broker => memory });
  const producer = new Watching({ broker, platform: bunPlatform() });
  await producer.enqueue(work, "first");
  const inTransaction = producer.with({});
  await inTransaction.enqueue(work, "second");
  expect(inTransaction).toBeInstanceOf(Producer);
  expect(seen).toEqual(["work"]);
  expect(await producer.counts(work)).toMatchObject({ ready: 2 });
});

test("serveHttp works without await", async () => {
  const server = serveHttp({ host: "127.0.0.1", port: 0 }, () => new Response("here"));
  expect(await (await fetch(server.url)).text()).toBe("here");
  expect((await server).url).toBe(server.url);
  await server.stop(0);
});

test("the description of a NATS broker may have url in place of urls", async () => {
  const spec = { kind: "nats", url: "wss://n.example", login: {} } as const;
  expect(chooseBroker(spec.url, {})).toMatchObject(spec);
  expect(describeBroker(spec)).toBe(spec.url);
  // It connects at its first request.
  const broker = await openBroker(spec, bunPlatform());
  expect(broker.name).toBe("nats");
  await broker.close();
});

test("enqueue --delay-ms and drain --max-ms", async () => {
  await using folder = await scratch();
  const run = (...args: string[]) => eddy(args, { cwd: folder.path });
  const mail = '{"to":"ada@example.com","subject":"Hello"}';
  for (const ms of ["0", "86400000"]) await run("enqueue", "emails", mail, "--delay-ms", ms);
  const drain = async (ms: string) =>
    JSON.parse(
      (await run("drain", `${import.meta.dir}/../../examples/worker.ts`, "--json", "--max-ms", ms)).out,
    );
  expect(await drain("15000")).toMatchObject({ acked: 1, leftDelayed: 1 });
  await run("enqueue", "emails", mail);
  expect(await drain("1")).toMatchObject({ stopped: "time" });
  expect(await run("drain", "--max-ms", "5", "--max-time", "5s")).toMatchObject({
    code: 2,
    err: expect.stringContaining("Use --max-time alone"),
  });
});

test("demo --broker runs the prefetch demo on that broker", async () => {
  await using demo = startEddy(["demo", "--broker", "memory:"]);
  expect((await demo.outputs(/^broker: (.+)\n/))[1]).toBe("memory:");
  demo.signal("SIGTERM");
  await demo.ended();
});
