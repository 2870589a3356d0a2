// needs: redis, nats
/** A Worker compiles the path of an enqueue and a cron while it starts, and nobody can tell. */
import { afterAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { join, resolve } from "node:path";
import { type EdgeBroker, edgeNats, edgeRedis } from "../../../bench/edge/brokers.ts";
import { bundle } from "../../../bench/edge/bundle.ts";
import { Isolate } from "../../../bench/edge/isolate.ts";
import { Scratch } from "../../../bench/support/servers.ts";
import { Stage } from "../../../runtimes/app/cloudflare/rehearsal/stage.ts";
import { compiledFunctions, logFlags } from "./compiled.ts";

setDefaultTimeout(120_000);

const WATCHFUL = join(import.meta.dir, "rehearsal_worker.ts");
/** The functions that use a real socket, timer or console, which a rehearsal cannot call. */
const REAL_IO = new RegExp(
  "^adapters/(redis/(http/pool|settings|http/transport.ts (post|readReply)|connection/connection.ts warn)|" +
    "nats/(options|connection/(steady_socket|sleep|inbox.ts $))|kit/options.ts warn)",
);

const scratch = new Scratch();
const [redis, nats] = await Promise.all([edgeRedis(), edgeNats()]);
afterAll(async () => {
  await Promise.all([redis, nats].map((broker) => broker[Symbol.asyncDispose]()));
  scratch.remove();
});

async function bundled(entry: string, hasNats: boolean) {
  const outfile = `${scratch.file()}.js`;
  await bundle({ entry, checkout: resolve(import.meta.dir, "../../.."), hasNats, outfile, minify: false });
  return { script: outfile, flags: hasNats ? nats.flags : [] };
}

/** Starts a Worker. `compiled` returns the functions of the core and the adapters since its last call. */
async function start(worker: Awaited<ReturnType<typeof bundled>>, variables: EdgeBroker["variables"]) {
  const log = scratch.file();
  const isolate = await Isolate.start({ ...worker, variables, v8Flags: logFlags(log) });
  let seen = 0;
  const compiled = () => {
    const fresh = compiledFunctions(log, worker.script).slice(seen);
    seen += fresh.length;
    return fresh.filter((one) => /^(src|adapters)\//.test(one));
  };
  return Object.assign(isolate, { compiled });
}

const inFolder = (folder: string, functions: string[]) => functions.filter((one) => one.startsWith(folder));
const watchful = await bundled(WATCHFUL, true);

describe("the first enqueue and the first cron compile next to nothing of the core or the adapter", () => {
  test.each([
    ["eddy/app on Redis", "app.js", redis],
    ["a Redis broker of its own", "own_redis.js", redis],
    ["eddy/app on NATS", "app.js", nats],
    ["a NATS broker of its own", "own_nats.js", nats],
  ])("with %s", async (_, entry, broker) => {
    const worker = await bundled(entry, broker === nats);
    const variables = { ...broker.variables, QUEUE: entry.replace(".js", "") };
    // A queue is created only once in its life, so that is not rehearsed.
    await using earlier = await Isolate.start({ ...worker, variables });
    await earlier.call("/enqueue");
    await earlier.call("/cron");

    await using isolate = await start(worker, variables);
    expect(inFolder("src/loop/", isolate.compiled()).length).toBeGreaterThan(100);
    await isolate.call("/enqueue");
    expect(await isolate.call("/cron")).toBe(1);
    // A real clock takes a few other branches, and more of them on a busy machine.
    const late = isolate.compiled().filter((one) => !REAL_IO.test(one));
    expect(late.length, late.join("\n")).toBeLessThan(30);
  });
});

describe.each([
  ["Redis", redis],
  ["NATS", nats],
])("a rehearsal on %s", (_, broker) => {
  const runsOneJob = async (isolate: Isolate) => {
    const enqueued = await isolate.call<{ calls: string[] }>("/enqueue");
    const { calls } = await isolate.call<{ calls: string[] }>("/cron");
    expect(calls.filter((name) => name === "handler")).toHaveLength(1);
    return [...enqueued.calls, ...calls];
  };

  test("calls nothing of the user's, and sends and logs nothing", async () => {
    const requests = await broker.requests();
    await using isolate = await start(watchful, broker.variables);
    expect(isolate.compiled()).toContain("src/worker/call_handler.ts callHandler");
    expect(await isolate.call("/")).toEqual({ calls: [], hasFailed: false });
    expect(await broker.requests()).toBe(requests);
    const sends = broker === nats ? "WebSocket" : "fetch";
    expect(await runsOneJob(isolate)).toEqual(
      expect.arrayContaining(["schema", "headers", "context", "on", "log", "setTimeout", sends]),
    );
  });

  test.each(["1", "4"])("harms nothing if it fails at use %s of JSON", async (FAILS_AT) => {
    await using isolate = await Isolate.start({ ...watchful, variables: { ...broker.variables, FAILS_AT } });
    expect(await isolate.call("/")).toEqual({ calls: [], hasFailed: true });
    await runsOneJob(isolate);
  });
});

test.each([
  ["its jobs are in Durable Objects", { ...redis.variables, EDDY_QUEUE: "a binding" }],
  ["it has the paid plan", { ...redis.variables, PLAN: "paid" }],
  ["its variables name no broker", {}],
  ["it creates its jobs in a request", { ...redis.variables, CREATES: "late" }],
])("a Worker rehearses nothing if %s", async (_, variables) => {
  await using isolate = await start(watchful, variables);
  expect(await isolate.call("/")).toEqual({ calls: [], hasFailed: false });
  const compiled = isolate.compiled();
  expect(inFolder("src/define/", compiled)).not.toEqual([]);
  expect([
    ...inFolder("src/loop/loop.ts", compiled),
    ...inFolder("adapters/redis/queue.ts", compiled),
  ]).toEqual([]);
});

test("a module that awaits can still register its own way to store a Buffer", async () => {
  await using isolate = await start(watchful, { ...redis.variables, CREATES: "twice" });
  expect(isolate.compiled()).toContain("src/worker/call_handler.ts callHandler");
  expect(await isolate.call("/")).toEqual({ calls: [], hasFailed: false });
});

test("a rehearsal that would never end comes to a halt", async () => {
  const stage = new Stage();
  let turns = 0;
  const again = () => void (++turns < 10_000 && stage.setTimer(1, again));
  again();
  await Bun.sleep(0);
  expect(turns).toBeWithin(100, 1_000);
});
