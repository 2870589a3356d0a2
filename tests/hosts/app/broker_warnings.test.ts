// needs: redis, nats, postgres
/** The warnings of brokers reach the app's log, once in each process. */
import { expect, setSystemTime, spyOn, test } from "bun:test";
import postgres from "postgres";
import { warnOnce } from "../../../adapters/kit/warnings.ts";
import { NatsBroker } from "../../../adapters/nats/mod.ts";
import { PostgresBroker } from "../../../adapters/postgres/mod.ts";
import { RedisBroker } from "../../../adapters/redis/mod.ts";
import { queue } from "../../../runtimes/app/mod.ts";
import { startRedisOverHttp } from "../../support/gateway.ts";
import { startNats } from "../../support/nats_server.ts";
import { startPostgres } from "../../support/postgres_server.ts";
import { scratchJobs } from "./scratch.ts";

const { create } = scratchJobs();
const mails = queue<number>("mails").handle(() => {});
const NO_FILE = ["warn", expect.stringContaining("has no append-only file"), {}];

function app(options) {
  const lines = [];
  return { lines, jobs: create({ log: (...line) => lines.push(line), ...options }) };
}

async function started(start) {
  const server = await start();
  return { server, [Symbol.asyncDispose]: () => server.stop() };
}

async function redisWithoutFile() {
  const redis = await startRedisOverHttp({});
  const { url, token } = redis.gateway;
  process.env.EDDY_BROKER_TOKEN = token;
  return { url, token, tcpUrl: redis.server.url, [Symbol.asyncDispose]: redis.stop };
}

async function useTwoConnections(jobs) {
  for (const n of [1, 2]) {
    await jobs.enqueue(mails, n);
    await jobs.counts(mails);
    await jobs.close();
  }
}

test.each([
  ["a URL over HTTP", ({ url }) => url],
  ["a URL over TCP", ({ tcpUrl }) => tcpUrl],
  [
    "a function",
    ({ url, token }) =>
      () =>
        new RedisBroker({ url, token }),
  ],
])("Redis from %s warns once", async (_, broker) => {
  await using redis = await redisWithoutFile();
  const { jobs, lines } = app({ broker: broker(redis) });
  await useTwoConnections(jobs);
  expect(lines).toEqual([NO_FILE]);
});

test.each([
  ["a URL", (url) => `${url}?proxy=1`, 'Unknown parameter "proxy"'],
  ["a function", (url) => () => new NatsBroker({ url: `${url}?prefix=A` }), "ignores ?prefix="],
])("NATS from %s warns once", async (_, broker, text) => {
  await using nats = await started(startNats);
  const { jobs, lines } = app({ broker: broker(nats.server.url) });
  await useTwoConnections(jobs);
  expect(lines).toEqual([["warn", expect.stringContaining(text), {}]]);
});

test("Postgres from a function warns once", async () => {
  await using own = await started(() => startPostgres("fsync=off"));
  const connect = () => postgres(own.server.url, { onnotice() {} });
  const { jobs, lines } = app({ broker: () => new PostgresBroker({ client: connect(), endsClient: true }) });
  await useTwoConnections(jobs);
  expect(lines).toEqual([["warn", expect.stringContaining("Set fsync = on"), {}]]);
});

test("a shared connection warns each app that still uses it", async () => {
  await using redis = await redisWithoutFile();
  using printed = spyOn(console, "warn");
  const [closed, first, second] = [1, 2, 3].map(() => app({ broker: redis.url }));
  const silent = app({ broker: redis.url, log: undefined });
  // A route that opens no queue joins the connection without a warning.
  for (const { jobs } of [closed, silent, first, second])
    await jobs.dashboard({ authorize: () => true })(new Request("http://localhost/health"));
  await closed.jobs.close();
  await silent.jobs.enqueue(mails, 1);
  expect([closed.lines, first.lines, second.lines]).toEqual([[], [NO_FILE], [NO_FILE]]);
  expect(printed).not.toHaveBeenCalled();
});

test("a partition's warning names it, and a log that throws costs no job", async () => {
  await using redis = await redisWithoutFile();
  const lines = [];
  const log = (...line) => {
    lines.push(line);
    throw new Error("The log is full");
  };
  await create({ partitions: { eu: redis.url }, log })
    .for("ada")
    .enqueue(mails, 1);
  expect(lines).toContainEqual([NO_FILE[0], NO_FILE[1], { partition: "eu" }]);
});

test("a broker's own onWarning gets its warnings instead", async () => {
  await using redis = await redisWithoutFile();
  const calls = [];
  const onWarning = (...args) => calls.push(args);
  const { jobs, lines } = app({
    broker: () => new RedisBroker({ url: redis.url, token: redis.token, onWarning }),
  });
  await jobs.enqueue(mails, 1);
  expect([calls, lines]).toEqual([[[NO_FILE[1]]], []]);
});

test("an event is reported again after ten minutes, and a setting is not", () => {
  const texts = [];
  const warn = warnOnce((text) => texts.push(text));
  for (const minute of [0, 9, 10]) {
    setSystemTime(Date.UTC(2030, 0, 1, 0, minute));
    warn("setting");
    warn("event", true);
  }
  setSystemTime();
  expect(texts).toEqual(["setting", "event", "event"]);
});

test("only the latest thousand warnings are remembered", () => {
  const texts = [];
  const warn = warnOnce((text) => texts.push(text));
  for (let n = 0; n <= 1_000; n++) warn(String(n));
  warn("1");
  warn("0");
  expect(texts.slice(1_001)).toEqual(["0"]);
});
