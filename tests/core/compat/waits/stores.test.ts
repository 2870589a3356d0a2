// needs: postgres, redis, nats
/** Large and long workflows on the stores that are servers. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { type AddressInfo, connect, createServer } from "node:net";
import postgres from "postgres";
import { NatsBroker } from "../../../../adapters/nats/mod.ts";
import { PostgresBroker } from "../../../../adapters/postgres/mod.ts";
import { RedisTcpBroker } from "../../../../adapters/redis/tcp/mod.ts";
import { bunPlatform } from "../../../../runtimes/bun/mod.ts";
import { type Broker, queue, TooLargeError } from "../../../../src/mod.ts";
import { startNats } from "../../../support/nats_server.ts";
import { defineWorker, Producer, startWorker } from "../../../support/parts.ts";
import { startPostgres } from "../../../support/postgres_server.ts";
import { startRedis } from "../../../support/redis_server.ts";

const STORES = {
  redis: {
    start: () => startRedis(),
    open: (url: string) => new RedisTcpBroker({ url, onWarning: () => {} }),
  },
  postgres: {
    start: () => startPostgres(),
    open: (url: string) =>
      new PostgresBroker({ client: postgres(url), endsClient: true, onWarning: () => {} }),
  },
  nats: { start: () => startNats({ maxPayload: 1_048_576 }), open: (url: string) => new NatsBroker({ url }) },
};
const KEEP = { keepDone: {}, concurrency: 6 };
const PATIENT = { timeoutMs: 50_000 };
const platform = bunPlatform();

/** Each character has three bytes. */
const wide = (length: number) => "語".repeat(length);

/** Passes connections on to a server, and counts the bytes that clients send. */
async function meter(serverUrl: string) {
  const url = new URL(serverUrl);
  const port = Number(url.port);
  const counted = { bytes: 0 };
  const proxy = createServer({ noDelay: true }, (client) => {
    const server = connect({ port, host: "127.0.0.1", noDelay: true });
    client.on("data", (data) => (counted.bytes += data.length));
    for (const socket of [client, server]) socket.on("error", () => {});
    client.pipe(server).pipe(client);
  });
  await new Promise<void>((resolve) => proxy.listen(0, "127.0.0.1", resolve));
  url.port = String((proxy.address() as AddressInfo).port);
  return { counted, url: url.href, [Symbol.dispose]: () => void proxy.close() };
}

async function working(broker: Broker, queues: Parameters<typeof defineWorker>[0]["queues"]) {
  const worker = await startWorker(defineWorker({ queues }), { broker, platform });
  return { [Symbol.asyncDispose]: () => worker.stop().then(() => broker.close()) };
}

describe.each(Object.entries(STORES))("%s", (name, { start, open }) => {
  let server: Awaited<ReturnType<typeof start>>;
  let broker: Broker;
  let producer: Producer;
  beforeAll(async () => {
    server = await start();
    broker = open(server.url);
    producer = new Producer({ broker, platform });
  });
  afterAll(() => broker.close().then(() => server.stop()));

  test("a job at all limits of characters fits, and the jobs beside it run once", async () => {
    const jobs = queue<string>("large");
    const ran: string[] = [];
    await using _ = await working(open(server.url), [
      jobs.handle(async (job) => {
        const text = job.body === "" ? job.id : wide(245_000);
        const result = await job.step("step", () => {
          ran.push(job.id);
          job.write(text);
          return text;
        });
        await job.sleep("nap", 50);
        return result;
      }, KEEP),
    ]);
    const ids = ["a", "b", "large", "x", "y"];
    await producer.enqueueMany(
      jobs,
      ids.map((id) => ({ id, body: id === "large" ? "x".repeat(900_000) : "" })),
    );
    const results = await Promise.all(ids.map((id) => producer.result(jobs, id, PATIENT)));
    expect(results.map((one) => String(one).length)).toEqual([1, 1, 245_000, 1, 1]);
    expect(ran.sort()).toEqual(ids);
  });

  test("the limits of signals and of children's results count characters", async () => {
    const [parents, children] = [queue("parents"), queue("children").returns<string>()];
    await using _ = await working(open(server.url), [
      parents.handle(async (job) => {
        await job.waitFor("go");
        return (await job.invoke("child", children, null)).length;
      }, KEEP),
      children.handle(() => wide(200_000)),
    ]);
    const { id } = await producer.enqueue(parents, null, { id: "parent" });
    while ((await producer.find(parents, id))?.state !== "delayed") await Bun.sleep(20);
    const signal = (name: string) => producer.signal(parents, id, name, wide(60_000));
    for (const name of "abcd") expect(await signal(name)).toBe("delivered");
    await expect(signal("e")).rejects.toThrow(TooLargeError);
    await producer.signal(parents, id, "go");
    expect(await producer.result(parents, id, PATIENT)).toBe(200_000);
  });

  // NATS cannot append: it writes a job's whole record with each change.
  if (name === "nats") return;

  test("ten times the waits send about ten times the bytes", async () => {
    const [loops, echoes] = [queue<number>("loops"), queue<string>("echoes").returns<string>()];
    using link = await meter(server.url);
    await using _ = await working(open(link.url), [
      loops.handle(async (job) => {
        let length = 0;
        for (let n = 0; n < job.body; n += 1)
          length += (await job.invoke(`echo ${n}`, echoes, "x".repeat(2_000))).length;
        return length;
      }, KEEP),
      echoes.handle((job) => job.body),
    ]);
    const bytesOf = async (count: number) => {
      const before = link.counted.bytes;
      const { id } = await producer.enqueue(loops, count);
      expect(await producer.result(loops, id, PATIENT)).toBe(count * 2_000);
      return link.counted.bytes - before;
    };
    // The first job also uploads scripts and statements.
    await bytesOf(2);
    const [few, many] = [await bytesOf(6), await bytesOf(60)];
    expect(many / few).toBeLessThan(13);
  });
});
