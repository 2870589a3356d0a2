/** A change by refs beside other transactions, which hold their locks for as long as the test wants. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { ACK, DEAD, drain, ids, idsOf, job, put, settle, take } from "../../../adapters/conformance/steps.ts";
import { PostgresBroker } from "../../../adapters/postgres/mod.ts";
import { MAX_REFS } from "../../../src/broker.ts";
import { type PostgresServer, startPostgres } from "../../support/postgres_server.ts";
import { until } from "../../support/until.ts";

const SETTINGS = { leaseMs: 600_000, requestTimeoutMs: 60_000, dedupeWindowMs: 600_000 };

let server: PostgresServer;
let sql: ReturnType<PostgresServer["client"]>;
let broker: PostgresBroker;
beforeAll(async () => {
  // A deadlock then fails the test, instead of ending with a repeat.
  server = await startPostgres("deadlock_timeout=1h", "lock_timeout=30s");
  sql = server.client();
  broker = new PostgresBroker({ client: sql });
});
afterAll(async () => {
  await sql.end();
  await server.stop();
});

async function opened(name = crypto.randomUUID(), through = broker) {
  const queue = through.queue(name, SETTINGS);
  await queue.open();
  return queue;
}

const refsIn = async (queue, state) => (await queue.peek(state, MAX_REFS)).map(({ ref }) => ref);
const someoneWaits = () =>
  until(
    "a request waits for a lock",
    async () => (await sql`select from pg_locks where not granted`).length > 0,
  );

test("a delete holds no lease while it waits for a worker that settles two leases", async () => {
  const queue = await opened();
  await put(queue, "a", "b", "c");
  const [a, b, c] = [await take(queue, 1), await take(queue, 1), await take(queue, 1)];
  const refs = await refsIn(queue, "held");
  let deleted: Promise<unknown> | undefined;
  await sql.begin(async (tx) => {
    const worker = await opened(queue.name, broker.within(tx));
    await settle(worker, b, ACK);
    deleted = queue.changeRefs("delete", refs);
    await someoneWaits();
    await settle(worker, a, ACK);
  });
  expect(await deleted).toEqual([refs[0], refs[2]]);
  expect(await queue.renew([c[0].leaseId])).toEqual([{ cancelled: ["c"] }]);
});

test("dead letters run in the order of their refs, also if one is locked or some have keys", async () => {
  const queue = await opened();
  for (const one of [job("a", { key: "x" }), job("b"), job("c", { key: "y" }), job("locked"), job("e")]) {
    await put(queue, one);
    await settle(queue, await take(queue), DEAD);
  }
  const refs = await refsIn(queue, "dead");
  let redriven: Promise<unknown> | undefined;
  await sql.begin(async (tx) => {
    await tx`select from eddy.jobs where id = 'locked' for update`;
    redriven = queue.changeRefs("run", refs);
    await someoneWaits();
  });
  expect(await redriven).toEqual(refs);
  expect(ids(await drain(queue))).toEqual(["a", "b", "c", "locked", "e"]);
});

test("a page of refs takes one request", async () => {
  const queue = await opened();
  await put(queue, ...idsOf("job", MAX_REFS).map((id) => job(id, { dedupe: true, key: "acme" })));
  const refs = await refsIn(queue, "ready");
  let requests = 0;
  const client = {
    query(text, params) {
      requests += 1;
      return sql.unsafe(text, params);
    },
  };
  const counted = await opened(queue.name, new PostgresBroker({ client, listen: false }));
  requests = 0;
  expect(await counted.findRefs(refs, false)).toHaveLength(MAX_REFS);
  expect(await counted.changeRefs("delete", refs)).toEqual(refs);
  expect(requests).toBe(2);
});

test("a ref finds its job with a signal that is still on its way", async () => {
  const queue = await opened();
  await put(queue, "signalled");
  const refs = await refsIn(queue, "ready");
  await sql.begin(async (tx) => {
    const within = await opened(queue.name, broker.within(tx));
    await within.signal("signalled", "paid", "1");
    expect((await within.findRefs(refs, false))[0].signals).toEqual([["paid", "1"]]);
  });
});

/** Cancels the job "a", which stays locked until `meanwhile` has ended. */
async function slowCancel(queue, meanwhile) {
  let cancelled: Promise<unknown> | undefined;
  await sql.begin(async (tx) => {
    await tx`select from eddy.jobs where queue = (eddy.queue(${queue.name})).n for update`;
    cancelled = queue.cancel("a");
    await someoneWaits();
    await meanwhile();
  });
  return cancelled;
}

test("a cancel that takes a dead letter spares a job that gets the id meanwhile", async () => {
  const queue = await opened();
  await put(queue, "a");
  await settle(queue, await take(queue), DEAD);
  expect(await slowCancel(queue, () => put(queue, "a"))).toBe("dead");
  expect(await queue.sizes()).toMatchObject({ ready: 1, dead: 0 });
});

test("a cancel says that it has taken a job that began meanwhile", async () => {
  const queue = await opened();
  await put(queue, job("a", { delayMs: 3_600_000 }));
  const start = async () => {
    await put(queue, "a");
    expect(ids(await take(queue))).toEqual(["a"]);
  };
  expect(await slowCancel(queue, start)).toBe("held");
  expect(await queue.find("a")).toBeUndefined();
});
