import { afterEach, beforeEach, expect, test } from "bun:test";
import { commandsOf } from "../../../../bench/support/redis_cost.ts";
import { CHECK_NAMES } from "../../../../src/doctor/doctor.ts";
import { type RedisOverHttp, startRedisOverHttp } from "../../../support/gateway.ts";
import { expectHealthy } from "./deployed.ts";
import {
  checksWith,
  examine,
  expectNoTraces,
  expectProblems,
  leaveScratchBehind,
  platform,
  queueWithJobs,
  runDoctor,
  SERVER_CHECKS,
} from "./examine.ts";

let redis: RedisOverHttp;
beforeEach(async () => {
  redis = await startRedisOverHttp({ persist: true });
});
afterEach(() => redis.stop());

const send = (command: string) => redis.server.command(...command.split(" "));
const keys = async () => ((await send("KEYS *")) as string[]).sort();

test("a sound Redis passes every check, and keeps only the user's keys", async () => {
  await queueWithJobs(redis.connect(), "emails");
  const before = await keys();
  await leaveScratchBehind(redis.connect());
  expect((await examine(redis.connect())).filter(({ status }) => status !== "ok")).toEqual([]);
  expect(await keys()).toEqual(before);
});

test("no key is left after a stop, a lost reply or a failed check, also without SCAN", async () => {
  await queueWithJobs(redis.connect(), "emails");
  await send("ACL SETUSER default -scan");
  await expectNoTraces(redis.connect(), keys, SERVER_CHECKS);
});

test("the run of the check workflows is large enough to get a key of its own", async () => {
  const seen = new Set<string>();
  const setTimer = (ms: number, fn: () => void) => {
    void keys().then((all) => platform.setTimer(ms, fn) && all.map((key) => seen.add(key)));
    return () => {};
  };
  const cursor = CHECK_NAMES.indexOf("workflows");
  await examine(redis.connect(), { cursor, maxMs: 0, platform: { ...platform, setTimer } });
  expect([...seen].join()).toContain(":tail:");
});

test("the command names a cost that is true, and less than half too high", async () => {
  const { url, token } = redis.gateway;
  for (const queues of [0, 100]) {
    for (let at = 0; at < queues; at++) await queueWithJobs(redis.connect(), `queue-${at}`);
    const before = await commandsOf(redis);
    const { findings } = await runDoctor(["--broker", url], { EDDY_BROKER_TOKEN: token });
    const commands = (await commandsOf(redis)) - before;
    const named = Number(/\d+/.exec(findings.find(({ check }) => check === "cost")!.message));
    expect(named).toBeWithin(commands, commands * 1.5);
  }
});

test("Upstash's quota counts, and not its memory", async () => {
  const info = (used: number) =>
    `used_memory:1000\r\nmaxmemory:67108864\r\ntotal_data_size:${used}\r\nmax_data_size:268435456\r\n`;
  for (const [used, status, share] of [
    [2_684_354, "ok", "1%"],
    [257_698_038, "warning", "96%"],
  ] as const) {
    await using server = Bun.serve({
      hostname: "127.0.0.1",
      port: 0,
      fetch: () => Response.json({ result: info(used) }),
    });
    const findings = await redis.connect({ url: server.url.origin }).diagnostics(5_000).inspect?.();
    expect(findings).toContainEqual(
      expect.objectContaining({ check: "capacity", status, message: expect.stringContaining(` ${share}`) }),
    );
  }
});

test("eviction and a missing append-only file", async () => {
  await send("CONFIG SET maxmemory-policy allkeys-lru appendonly no");
  const { url, token } = redis.gateway;
  const { code, out, findings } = await runDoctor(["--broker", url], { EDDY_BROKER_TOKEN: token });
  expectProblems(
    findings,
    /^failed eviction: .*to noeviction/,
    /^warning durability: .*appendonly to yes/,
    /^failed round-trip: .*noeviction/,
  );
  expect([code, out.includes(token), await keys()]).toEqual([1, false, []]);
});

test("a full Redis", async () => {
  await send("CONFIG SET maxmemory 100000");
  expectProblems(
    await examine(redis.connect()),
    /^warning capacity: .*Raise maxmemory/,
    /^failed round-trip/,
  );
  expect(await keys()).toEqual([]);
});

test("without the rights to INFO, SCAN and SUBSCRIBE it says so, and leaves no key", async () => {
  await send("ACL SETUSER default -info -scan -subscribe");
  const findings = await examine(redis.connect());
  expectProblems(findings, /^warning wake-ups: .*Allow the token to SUBSCRIBE/);
  expect(checksWith("skipped", findings)).toEqual(["eviction", "durability", "capacity", "backlog"]);
  expect(await keys()).toEqual([]);
});

test("a wrong token is reported once", async () => {
  expectProblems(await examine(redis.connect({ token: "wrong" })), /^failed connection: .*refuses the token/);
});

test.each([1, 30] as const)("the template for Workers passes with %i queues on the free plan", async (n) => {
  const { url, token } = redis.gateway;
  for (let at = 0; at < n; at++) await queueWithJobs(redis.connect(), n > 1 ? `queue-${at}` : "greetings");
  // A script that Redis does not know costs a second request.
  await send("SCRIPT FLUSH");
  const before = await keys();
  const bindings = { UPSTASH_REDIS_REST_URL: url, UPSTASH_REDIS_REST_TOKEN: token };
  await expectHealthy("workers-redis", n, { bindings });
  expect(await keys()).toEqual(before);
});
