/** Manages large jobs over a link of 400 Mbit/s. The server cuts a connection with 64 MB left to receive. */
import { afterAll, expect, test } from "bun:test";
import { NatsBroker } from "../../../adapters/nats/mod.ts";
import { createJobs, PermanentError, queue } from "../../../runtimes/app/mod.ts";
import { startNats } from "../../support/nats_server.ts";
import { RoundTrips } from "../../support/round_trips.ts";
import { sized } from "../../support/sized.ts";
import { slowLink } from "../../support/slow_link.ts";
import { eddy, scratch } from "../../surfaces/cli/process.ts";
import { fill } from "./metered_app.ts";

const TIME_LIMIT_MS = 240_000;
const TOKEN = "t".repeat(40);
const BODY = "x".repeat(500_000);
const [usual, wide] = await Promise.all([1, 8].map((mib) => startNats({ maxPayload: mib * 1_048_576 })));
afterAll(() => Promise.all([usual.stop(), wide.stop()]));

/** Returns an app next to the server, and one behind the link. Each job fails with its body's beginning. */
async function appsOn(server, name, errorOf = (text) => new PermanentError(text)) {
  const work = queue(name, { codec: "text" }).handle(
    ({ body }) => {
      throw errorOf(`Refused ${body.slice(0, 6)}`);
    },
    { backoff: () => 3_600_000 },
  );
  const link = await slowLink(server.webSocketPort, 400e6);
  const [near, far] = [server.url, link.url].map((broker) =>
    createJobs({ broker, queues: [work], log() {} }),
  );
  const dashboard = far.dashboard({ token: TOKEN });
  return {
    ...{ work, near, far, link },
    async get(path) {
      const headers = { authorization: `Bearer ${TOKEN}` };
      const reply = await dashboard(new Request(`http://app/v1/queues/${name}/${path}`, { headers }));
      expect(reply.status).toBe(200);
      return reply.json();
    },
    async add(count, body = BODY, options = {}) {
      for (let n = 0; n < count; n += 1) await near.enqueue(work, body, options);
    },
    async runAll() {
      while ((await near.counts(work)).ready > 0) await near.drain({ budget: { maxWait: 0 } });
    },
    async megabytesOf(call) {
      const before = link.seen.bytes;
      await call();
      return (link.seen.bytes - before) / 1e6;
    },
    async [Symbol.asyncDispose]() {
      await Promise.all([near.close(), far.close()]);
      link[Symbol.dispose]();
    },
  };
}

test(
  "with 200 dead letters of 500 kB, the dashboard, a search and a redrive work",
  async () => {
    await using app = await appsOn(usual, "dead");
    const { work, far, get, megabytesOf } = app;
    await app.add(199);
    await app.runAll();
    await app.add(1, `needle${BODY}`);
    await app.runAll();

    expect(await megabytesOf(() => get("failed?limit=1"))).toBeLessThan(2);
    expect(await megabytesOf(() => far.peek(work, { state: "failed", limit: 1 }))).toBeLessThan(2);
    expect(await megabytesOf(() => get("problems"))).toBeLessThan(15);
    expect((await get("problems")).problems).toContainEqual(
      expect.objectContaining({ kind: "failed", error: "PermanentError: Refused xxxxxx", hasMore: true }),
    );
    // Calls that overlap share the connection.
    const [found, listed] = await Promise.all([get("failed?search=needle"), get("failed?limit=100")]);
    expect(found.jobs).toHaveLength(1);
    expect(listed.jobs).toHaveLength(100);

    expect(await megabytesOf(() => far.redrive(work, { limit: 1 }))).toBeLessThan(2);
    expect(await far.redrive(work)).toMatchObject({ redriven: 199 });
    expect(await far.counts(work)).toMatchObject({ ready: 200, failed: 0 });
    expect(await megabytesOf(() => far.peek(work, { state: "ready", limit: 1 }))).toBeLessThan(10);
    expect(await far.clear(work, { state: "ready" })).toBe(200);
    expect(app.link.seen.connections).toBe(1);
  },
  TIME_LIMIT_MS,
);

test(
  "large delayed jobs can be searched, retried now and cleared",
  async () => {
    await using app = await appsOn(usual, "delayed", (text) => new Error(text));
    const { work, far, get } = app;
    const count = sized(130, 200);
    await app.add(count);
    await app.runAll();
    expect(await app.megabytesOf(() => get("delayed?limit=1"))).toBeLessThan(2);
    expect((await get("delayed?search=needle")).jobs).toEqual([]);
    expect(await far.retryNow(work)).toMatchObject({ changed: count });
    await app.runAll();
    expect(await far.clear(work, { state: "delayed" })).toBe(count);
    expect(app.link.seen.connections).toBe(1);
  },
  TIME_LIMIT_MS,
);

test(
  "eddy move downloads each large job only a few times",
  async () => {
    await using app = await appsOn(usual, "moved");
    await using folder = await scratch();
    const count = sized(20, 200);
    await app.add(count);
    await app.runAll();
    await app.add(count, BODY, { delay: "1h" });
    const to = `sqlite:${folder.path}/jobs.sqlite`;
    expect(await eddy(["move", "moved", "--from", app.link.url, "--to", to])).toMatchObject({ code: 0 });
    const arrived = createJobs({ broker: to, queues: [app.work] });
    expect(await arrived.counts(app.work)).toMatchObject({ failed: count, delayed: count });
    await arrived.close();
    expect(app.link.seen.bytes).toBeLessThan(5 * 2 * count * BODY.length);
    expect(app.link.seen.connections).toBe(1);
  },
  TIME_LIMIT_MS,
);

test(
  "a search passes jobs of 7 MB that follow many small ones",
  async () => {
    await using app = await appsOn(wide, "mixed");
    await fill(app.near, app.work, 600, () => ({ body: "small" }));
    await app.add(12, BODY.repeat(14));
    await app.near.enqueue(app.work, "last", { id: "needle" });
    expect((await app.get("ready?search=needle")).jobs).toMatchObject([{ id: "needle" }]);
    expect(app.link.seen.connections).toBe(1);
  },
  TIME_LIMIT_MS,
);

test(
  "a search of 20,000 small jobs takes few round trips, and misses none",
  async () => {
    await using app = await appsOn(usual, "small");
    const { near, work } = app;
    await fill(near, work, 20_000, (n) => ({
      body: "small",
      ...(n % 7 === 0 && { priority: "low" }),
      ...(n % 999 === 0 && { id: `needle-${n}` }),
    }));
    using trips = new RoundTrips();
    const broker = () => new NatsBroker({ url: usual.url, openWebSocket: trips.openWebSocket });
    const jobs = createJobs({ broker, queues: [work] });
    await jobs.counts(work);
    const request = new Request("http://app/v1/queues/small/ready?search=needle&limit=18", {
      headers: { authorization: `Bearer ${TOKEN}` },
    });
    let found = [];
    const count = await trips.of(async () => {
      found = (await (await jobs.dashboard({ token: TOKEN })(request)).json()).jobs;
    });
    await jobs.close();
    const normal = Array.from({ length: 21 }, (_, n) => 999 * n).filter((n) => n % 7 !== 0);
    expect(found.map(({ id }) => id)).toEqual(normal.map((n) => `needle-${n}`));
    expect(count).toBeLessThan(150);
  },
  TIME_LIMIT_MS,
);

test(
  "small jobs that come due in a large stream share their round trips",
  async () => {
    await using app = await appsOn(wide, "due");
    await app.add(6, BODY.repeat(14), { delay: "1h" });
    await fill(app.near, app.work, 512, () => ({ body: "small", delay: 1 }));
    using trips = new RoundTrips();
    const broker = () => new NatsBroker({ url: wide.url, openWebSocket: trips.openWebSocket });
    const work = queue("due", { codec: "text" }).handleBatch(() => {}, { batchSize: 256 });
    const jobs = createJobs({ broker, queues: [work] });
    let acked = 0;
    const count = await trips.of(async () => ({ acked } = await jobs.drain()));
    await jobs.close();
    expect(acked).toBe(512);
    // Four reads at a time would take 128.
    expect(count).toBeLessThan(64);
  },
  TIME_LIMIT_MS,
);
