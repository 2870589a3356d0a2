// needs: redis, nats, postgres
/** Tests `eddy move` between real brokers. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { DEAD, ids, job, put, settle, take } from "../../../adapters/conformance/steps.ts";
import { bunSqlite } from "../../../adapters/sqlite/bun_driver.ts";
import { SqliteBroker } from "../../../adapters/sqlite/mod.ts";
import type { Broker, BrokerQueue, NewJob, PeekedJob } from "../../../src/broker.ts";
import { type RedisOverHttp, startRedisOverHttp } from "../../support/gateway.ts";
import { type NatsServer, startNats } from "../../support/nats_server.ts";
import { type PostgresServer, startPostgres } from "../../support/postgres_server.ts";
import { scratch } from "./process.ts";
import { eddy } from "./warm_process.ts";

const SETTINGS = { leaseMs: 30_000, requestTimeoutMs: 10_000, dedupeWindowMs: 600_000 };
const DAY_MS = 86_400_000;

let redis: RedisOverHttp;
let postgres: PostgresServer;
let nats: NatsServer;
let serial = 0;

beforeAll(async () => {
  [redis, postgres, nats] = await Promise.all([
    startRedisOverHttp(),
    startPostgres(),
    startNats({ maxPayload: 262_144 }),
  ]);
});
afterAll(async () => {
  await Promise.all([redis?.stop(), postgres?.stop(), nats?.stop()]);
});

/** Returns a queue name that no other test uses. */
function fresh(): string {
  serial += 1;
  return `queue-${serial}`;
}

async function at<T>(broker: Broker, name: string, use: (queue: BrokerQueue) => Promise<T>): Promise<T> {
  const queue = broker.queue(name, SETTINGS);
  await queue.open();
  try {
    return await use(queue);
  } finally {
    await broker.close();
  }
}

/** Enqueues jobs, and makes the first of them a dead letter. */
function fill(broker: Broker, name: string, jobs: readonly NewJob[]): Promise<PeekedJob[]> {
  return at(broker, name, async (queue) => {
    await put(queue, job("dead", { priority: "high" }), ...jobs);
    await settle(queue, await take(queue, 1), DEAD);
    return await everything(queue);
  });
}

async function everything(queue: BrokerQueue): Promise<PeekedJob[]> {
  const lists = await Promise.all(
    (["ready", "delayed", "dead"] as const).map((state) => queue.peek!(state, 100)),
  );
  // `ref` and `cannotCancel` depend on how a job is stored, so a move changes them.
  return lists.flat().map(({ ref: _ref, cannotCancel: _, ...one }) => one);
}

const sqlite = (file: string) => new SqliteBroker({ database: bunSqlite({ file }) });
const natsBroker = async () => {
  const { NatsBroker } = await import("../../../adapters/nats/mod.ts");
  return new NatsBroker({ url: nats.url });
};

test("jobs arrive as they were: from SQLite to Redis, to Postgres, and back to SQLite", async () => {
  await using folder = await scratch();
  const [first, last] = [folder.file("first.sqlite"), folder.file("last.sqlite")];
  const name = fresh();
  const before = await fill(sqlite(first), name, [
    job("plain", { headers: { "x-trace": "1" }, saved: '{"version":1,"steps":{"a":1}}' }),
    job("own", { dedupe: true, key: "k", priority: "low" }),
    job("second", { key: "k", body: new Uint8Array([255, 0]), priority: "low" }),
    job("later", { delayMs: DAY_MS, dedupe: true, unique: "untilStarted" }),
  ]);
  const token = redis.gateway.token;
  const steps: [string[], Record<string, string>][] = [
    [["--from", `sqlite:${first}`, "--to", redis.gateway.url], { TO_EDDY_BROKER_TOKEN: token }],
    [["--from", redis.gateway.url, "--to", postgres.url], { EDDY_BROKER_TOKEN: token }],
    [["--to", `sqlite:${last}`], { EDDY_BROKER: postgres.url }],
  ];
  for (const [args, env] of steps) {
    const { code, out, err } = await eddy(["move", name, ...args], { env });
    expect([code, out, err]).toEqual([0, `Moved 5 jobs of ${name}\n`, ""]);
  }
  expect(await at(sqlite(last), name, everything)).toEqual(before);
  expect(await at(sqlite(first), name, everything)).toEqual([]);
});

test("from NATS to Postgres, and back", async () => {
  const name = fresh();
  const jobs = [
    job("plain", { headers: { "x-trace": "1" } }),
    ...["first", "second", "third"].map((id) => job(id, { key: "k", priority: "low" })),
    job("later", { delayMs: DAY_MS }),
    job("unique", { delayMs: 2 * DAY_MS, key: "k", dedupe: true, unique: "untilStarted" }),
  ];
  const before = await fill(await natsBroker(), name, jobs);
  const there = await eddy(["move", name, "--from", nats.url, "--to", postgres.url, "--json"]);
  expect([there.code, there.out, there.err]).toEqual([
    0,
    `[{"queue":"${name}","moved":7,"duplicates":0,"held":0}]\n`,
    "",
  ]);
  expect(await at(postgres.connect(), name, everything)).toEqual(before);
  const back = await eddy(["move", name, "--from", postgres.url, "--to", nats.url]);
  expect([back.code, back.out, back.err]).toEqual([0, `Moved 7 jobs of ${name}\n`, ""]);
  const after = await at(await natsBroker(), name, everything);
  // NATS stores when a dead letter arrived.
  expect(after.map(({ diedAt: _, ...one }) => one)).toEqual(before.map(({ diedAt: _, ...one }) => one));
});

test("what the new broker cannot take is refused by name, and the jobs stay", async () => {
  const name = fresh();
  const before = await fill(postgres.connect(), name, [
    job("plain"),
    job("large", { body: "x".repeat(300_000) }),
  ]);
  const { code, out, err } = await eddy(["move", name, "--from", postgres.url, "--to", nats.url]);
  expect([code, out]).toEqual([1, ""]);
  expect(err).toContain(`job large of queue ${name}`);
  expect(ids(await at(postgres.connect(), name, everything))).toEqual(ids(before));
});

test("if the new broker fails, the command says that jobs are on their way", async () => {
  const name = fresh();
  await fill(redis.connect(), name, [job("a")]);
  await at(postgres.connect(), name, async () => {});
  const sql = postgres.client(1);
  await sql`alter database postgres set default_transaction_read_only = on`;
  const move = () => {
    const env = { EDDY_BROKER_TOKEN: redis.gateway.token };
    return eddy(["move", name, "--from", redis.gateway.url, "--to", postgres.url], { env });
  };
  const failed = await move();
  await sql`set default_transaction_read_only = off`;
  await sql`alter database postgres reset default_transaction_read_only`;
  await sql.end();
  expect([failed.code, failed.out]).toEqual([1, ""]);
  expect(failed.err).toContain(
    `2 jobs of ${name} will not run until they have arrived. Run this command again`,
  );
  expect(failed.err).toContain("it is read-only");
  expect((await move()).out).toBe(`Moved 2 jobs of ${name}\n`);
});

test("jobs that workers hold stay, and jobs with ids that the new broker has are dropped", async () => {
  await using folder = await scratch();
  const [first, last] = [folder.file("first.sqlite"), folder.file("last.sqlite")];
  const own = job("own", { dedupe: true });
  await at(sqlite(last), "work", (queue) => put(queue, own));
  await at(sqlite(first), "work", async (queue) => {
    await put(queue, "held", own, "free");
    await take(queue, 1);
  });
  const { code, out } = await eddy(["move", "--from", `sqlite:${first}`, "--to", `sqlite:${last}`]);
  expect([code, out]).toEqual([
    3,
    "Moved 1 job of work. 1 dropped, because the new broker has jobs with their ids. 1 job still running at the old broker\n",
  ]);
  expect(ids(await at(sqlite(last), "work", everything))).toEqual(["own", "free"]);
});

test("a broker is not moved to itself, also under another name", async () => {
  await using folder = await scratch();
  const file = folder.file("jobs.sqlite");
  const before = await fill(sqlite(file), "work", [job("a")]);
  for (const same of [file, `${folder.path}/./jobs.sqlite`]) {
    const { code, err } = await eddy(["move", "--from", `sqlite:${file}`, "--to", `sqlite:${same}`]);
    expect([code, err.split("\n")[0]]).toEqual([2, "--from and --to are the same broker"]);
  }
  expect(ids(await at(sqlite(file), "work", everything))).toEqual(ids(before));
});

test("errors name the flag or the variable that is wrong", async () => {
  await using folder = await scratch();
  const file = folder.file("jobs.sqlite");
  await fill(sqlite(file), "work", []);
  const from = ["--from", `sqlite:${file}`];
  const cases: [string[], number, string][] = [
    [from, 2, "Missing --to BROKER"],
    [[...from, "--to", "ftp://x"], 2, "Invalid --to: unknown kind of broker"],
    [["--from", "ftp://x", "--to", "memory:"], 2, "Invalid --from: unknown kind of broker"],
    [
      [...from, "--to", "https://x.example"],
      1,
      "Missing TO_EDDY_BROKER_TOKEN: Redis over HTTP needs a token",
    ],
    [["--from", "https://x.example", "--to", "memory:"], 1, "Missing EDDY_BROKER_TOKEN: "],
    [[...from, "--to", "memory:"], 1, "The memory broker does not support taking in jobs of another broker"],
    [["wrok", ...from, "--to", "memory:"], 1, 'There is no queue "wrok". Did you mean "work"?'],
  ];
  for (const [args, code, text] of cases) {
    const ended = await eddy(["move", ...args]);
    expect([ended.code, ended.out]).toEqual([code, ""]);
    expect(ended.err).toContain(text);
  }
});
