// needs: redis, postgres
/** Tests how `eddy move` takes groups from one kind of store to another. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { counted, finish, group, outcomeOf } from "../../../adapters/conformance/group_steps.ts";
import { DEAD, put, settle, take } from "../../../adapters/conformance/steps.ts";
import { bunSqlite } from "../../../adapters/sqlite/bun_driver.ts";
import { SqliteBroker } from "../../../adapters/sqlite/mod.ts";
import { createJobs, jobFor, queue } from "../../../runtimes/app/mod.ts";
import { atRequest, failing, rowsOf } from "../../brokers/repeated_groups/outages.ts";
import { type RedisOverHttp, startRedisOverHttp } from "../../support/gateway.ts";
import { type PostgresServer, startPostgres } from "../../support/postgres_server.ts";
import { scratch } from "./process.ts";
import { eddy } from "./warm_process.ts";

let redis: RedisOverHttp;
let postgres: PostgresServer;

beforeAll(async () => {
  [redis, postgres] = await Promise.all([startRedisOverHttp(), startPostgres()]);
});
afterAll(() => Promise.all([redis?.stop(), postgres?.stop()]));

function connect(kind: string, file: string) {
  if (kind === "redis") return { broker: redis.connect(), address: redis.gateway.url };
  if (kind === "postgres") return { broker: postgres.connect(), address: postgres.url };
  return { broker: new SqliteBroker({ database: bunSqlite({ file }) }), address: `sqlite:${file}` };
}

async function open(kind: string, name: string, file: string) {
  const { broker, address } = connect(kind, file);
  const queue = broker.queue(name, { leaseMs: 600_000, requestTimeoutMs: 60_000, dedupeWindowMs: 0 });
  await queue.open();
  return { queue, address, [Symbol.asyncDispose]: () => broker.close() };
}

test.each([
  ["sqlite", "redis"],
  ["redis", "postgres"],
  ["postgres", "sqlite"],
])("nested groups keep their counts, policy and pending job from %s to %s", async (source, target) => {
  const name = `from-${source}`;
  await using folder = await scratch();
  await using from = await open(source, name, folder.file("old.sqlite"));
  await using to = await open(target, name, folder.file("new.sqlite"));
  const env = { EDDY_BROKER_TOKEN: redis.gateway.token, TO_EDDY_BROKER_TOKEN: redis.gateway.token };
  const move = () => eddy(["move", name, "--from", from.address, "--to", to.address], { env });
  const pending = { body: new Uint8Array([0, 255]), key: "k", priority: "low" } as const;
  await put(from.queue, ...group(from.queue, "outer", 4, { onCancelled: "continue", pending }));
  await finish(from.queue, ...group(from.queue, "inner", 1));
  await settle(from.queue, await take(from.queue, 1), DEAD);
  const held = await take(from.queue, 1);

  expect((await move()).code).toBe(3);
  await to.queue.cancel!("outer4");
  await to.queue.redrive!({ limit: 1 });
  expect([await finish(to.queue), await finish(to.queue)].sort()).toEqual(["inner1", "outer2"]);
  await settle(from.queue, held, { kind: "ack", member: "done" });
  expect((await move()).code).toBe(0);

  expect(await outcomeOf(to.queue, "outer")).toBe("pending");
  expect(await finish(to.queue)).toBe("after-inner");
  expect(await outcomeOf(to.queue, "outer")).toEqual(counted({ size: 4, done: 3, cancelled: 1 }));
  expect(await take(to.queue)).toMatchObject([pending]);
  for (const { queue } of [from, to]) expect(await queue.groups!({ after: "", limit: 9 })).toEqual([]);
});

test("an interrupted import is repeated at the new broker", async () => {
  await using folder = await scratch();
  const [from, to] = [connect("sqlite", folder.file("old.sqlite")), connect("postgres", "")];
  const ran = [];
  const rows = queue("imported").handle((job) => void ran.push(job.body));
  const appOn = (broker) => createJobs({ queues: [rows], broker: () => broker, log() {} });
  const group = { id: "März 7", whenDone: jobFor(rows, "summary") };
  const add = (jobs) => jobs.enqueueMany(rows, rowsOf(101, { key: "acme" }), group);
  const [before, after] = [appOn(failing(from.broker, atRequest(6, "never arrives"))), appOn(to.broker)];
  await expect(add(before)).rejects.toMatchObject({ accepted: 100 });
  await before.drain({ budget: { maxJobs: 30 } });
  await before.close();
  await from.broker.close();

  expect((await eddy(["move", rows.name, "--from", from.address, "--to", to.address])).code).toBe(0);
  expect((await eddy(["groups", rows.name, group.id, "--broker", to.address])).out).toMatch(
    /März 7 \(1 not enqueued\) +101 /,
  );
  await add(after);
  await after.drain({ budget: { maxWait: 0 } });
  await after.close();
  expect(ran).toEqual([...rowsOf(101).map(({ body }) => body), "summary"]);
});
