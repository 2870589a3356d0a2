// needs: postgres, release
/** Requests read about as many pages in a large queue as in a small one. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import type postgres from "postgres";
import { waitFor } from "../../../adapters/conformance/signal_steps.ts";
import { ACK, drain, ids, idsOf, job, put, settle, take } from "../../../adapters/conformance/steps.ts";
import { PostgresBroker } from "../../../adapters/postgres/mod.ts";
import type { BrokerQueue, NewJob, QueueRules } from "../../../src/broker.ts";
import { type PostgresServer, startPostgres } from "../../support/postgres_server.ts";

const TABLES = ["jobs", "leases", "seen", "new_in_line", "key_floors"].map((name) => `eddy.${name}`);

let server: PostgresServer;
let sql: postgres.Sql;

beforeAll(async () => {
  server = await startPostgres("autovacuum=off", "fsync=off");
  sql = server.client(1);
});
afterAll(async () => {
  await sql.end();
  await server.stop();
});

/** Opens a queue in a new schema. Its clock stands still, and its random numbers are the same each time. */
async function open(rules: QueueRules = {}) {
  await sql.unsafe("drop schema if exists eddy cascade; select setseed(0.5)");
  const broker = new PostgresBroker({ client: sql, onWarning: () => {} });
  const queue = broker.queue("jobs", { leaseMs: 60_000, requestTimeoutMs: 60_000, dedupeWindowMs: 0, rules });
  await queue.open();
  await server.setClock(1_700_000_000_000);
  return queue;
}

/** Returns how many pages of Eddy's tables and indexes `work` reads. */
async function pages(work: () => Promise<unknown>): Promise<number> {
  const total = async () => {
    await sql`select pg_stat_force_next_flush()`;
    const [row] = await sql`select sum(pg_stat_get_blocks_fetched(oid))::int as n from pg_class
      where relnamespace::regnamespace::text in ('eddy', 'pg_toast')`;
    return row!.n;
  };
  const before = await total();
  await work();
  return (await total()) - before;
}

// Postgres chooses other plans once it has statistics.
describe.each(["no", "fresh", "stale"])("with %s statistics", (statistics) => {
  async function fill(queue: BrokerQueue, count: number, more = (_n: number): Partial<NewJob> => ({})) {
    const jobs = idsOf(`of-${count}-`, count).map((id, n) => job(id, more(n)));
    if (statistics === "stale") {
      // A queue is usually empty when Postgres looks at it.
      await put(queue, ...idsOf("early", 50));
      await drain(queue);
      await sql.unsafe(`vacuum (analyze, truncate off) ${TABLES}`);
    }
    while (jobs.length > 0) await put(queue, ...jobs.splice(0, 1_000));
    if (statistics === "fresh") await sql.unsafe(`analyze ${TABLES}`);
  }

  test("find, cancel and runNow, for present and absent ids and refs", async () => {
    const cost = async (count: number) => {
      const queue = await open({ running: 5 });
      await fill(queue, count, () => ({ delayMs: 1_000 }));
      const id = `of-${count}-${count}`;
      const all = async () => [
        (await queue.find!(id))?.state,
        await queue.runNow!(id),
        await queue.cancel!(id),
      ];
      const refs = [(await queue.find!(`of-${count}-${count - 1}`))!.ref!];
      return pages(async () => {
        expect(await queue.findRefs!(refs, true)).toHaveLength(1);
        expect(await queue.changeRefs!("delete", refs)).toEqual(refs);
        expect(await queue.changeRefs!("run", refs)).toEqual([]);
        expect(await all()).toEqual(["delayed", "delayed", "ready"]);
        expect(await all()).toEqual([undefined, undefined, undefined]);
      });
    };
    expect(await cost(10_000)).toBeLessThan(1.5 * (await cost(1_000)));
  });

  test("an idle claim, the sizes and a signal, beside waiting jobs", async () => {
    const cost = async (count: number) => {
      const queue = await open();
      await fill(queue, count, (n) => ({ delayMs: n < 100 ? 0 : 1_000 }));
      await settle(queue, await take(queue), waitFor(["x"]));
      await take(queue);
      return pages(async () => {
        expect(await take(queue)).toEqual([]);
        expect((await queue.sizes!()).delayed).toBe(count);
        await queue.signal!(`of-${count}-1`, "x", "1");
        expect(await drain(queue)).toHaveLength(1);
      });
    };
    expect(await cost(10_000)).toBeLessThan(1.5 * (await cost(1_000)));
  });

  test("a claim and a save that writes records, beside other records", async () => {
    const cost = async (count: number) => {
      const queue = await open();
      await fill(queue, 2);
      const save = async (names: string[]) => {
        const writes = names.map((name) => ({ name, version: "1", value: "text", dueInMs: 1_000 }));
        await queue.settle([{ delivery: held[0]!, verdict: { kind: "save", saved: "1", writes } }]);
      };
      const held = await take(queue, 1);
      for (let n = 0; n < count; n += 1_000) await save(idsOf(`run:${n}:`, 1_000));
      if (statistics === "fresh") await sql`analyze eddy.records`;
      return pages(async () => {
        await save(["run:0:1", "new"]);
        expect(await take(queue)).toHaveLength(1);
      });
    };
    expect(await cost(10_000)).toBeLessThan(1.5 * (await cost(1_000)));
  });

  test("an enqueue, a claim and an ack of jobs with ids", async () => {
    const cost = async (count: number) => {
      const queue = await open();
      await fill(queue, count, (n) => ({ dedupe: true, delayMs: n < count / 2 ? 1_000 : 0 }));
      return pages(async () => {
        await put(queue, job("new", { dedupe: true }), job("unique", { dedupe: true, unique: "latest" }));
        await settle(queue, await take(queue, 5), ACK);
      });
    };
    expect(await cost(5_000)).toBeLessThan(1.5 * (await cost(500)));
  });

  test("acks that keep their jobs, and push out older ones", async () => {
    const cost = async (most: number) => {
      const queue = await open();
      const run = async (max: number) =>
        settle(queue, await take(queue, max), { kind: "ack", keep: { forMs: 60_000, most } });
      await fill(queue, most + 100);
      for (let n = 0; n < most; n += 500) await run(500);
      await run(20);
      const read = await pages(async () => {
        for (let n = 0; n < 40; n++) await run(2);
      });
      expect(await sql`select from eddy.jobs`).toHaveLength(most);
      return read;
    };
    expect(await cost(5_000)).toBeLessThan(1.5 * (await cost(500)));
  });

  test("the first claim after many new keys", async () => {
    const cost = async (count: number) => {
      const queue = await open({ perKey: { ordered: true } });
      await fill(queue, count, (n) => ({ key: `key-${n}` }));
      await put(queue, job("urgent", { key: "last", priority: "high" }));
      return pages(async () => expect(ids(await take(queue, 2))).toEqual(["urgent", `of-${count}-1`]));
    };
    expect(await cost(10_000)).toBeLessThan(1.5 * (await cost(1_000)));
  });

  test("ordered jobs beside an old snapshot", async () => {
    const queue = await open({ running: 50, perKey: { ordered: true } });
    await fill(queue, 3_000, (n) => ({ key: `key-${n % 10}` }));
    const ran: string[] = [];
    const runUntil = async (count: number) => {
      while (ran.length < count) {
        const deliveries = await take(queue);
        ran.push(...ids(deliveries));
        await settle(queue, deliveries, ACK);
      }
    };
    const reader = server.client(1);
    await reader.begin("isolation level repeatable read", async (old) => {
      await old`select 1`;
      await runUntil(200);
      const first = await pages(() => runUntil(500));
      await runUntil(2_700);
      expect(await pages(() => runUntil(3_000))).toBeLessThan(1.5 * first);
    });
    await reader.end();
    const ofOneKey = (id: string) => id.endsWith("7");
    expect(ran.filter(ofOneKey)).toEqual(idsOf("of-3000-", 3_000).filter(ofOneKey));
  });
});

test("appends, which leave no rows behind", async () => {
  const cost = async (count: number) => {
    const queue = await open();
    await put(queue, "steps");
    const deliveries = await take(queue);
    const parts = Array.from({ length: count }, (_, n) => Bun.SHA512.hash(`${n}`, "hex").padEnd(200));
    const read = await pages(async () => {
      for (const saved of parts)
        await queue.settle([
          { delivery: deliveries[0]!, verdict: { kind: "save", saved, isAppended: true } },
        ]);
    });
    expect((await queue.find!("steps"))?.saved).toBe(parts.join(""));
    await settle(queue, deliveries, ACK);
    expect(await sql`select from eddy.appends`).toHaveLength(0);
    return read;
  };
  expect(await cost(1_000)).toBeLessThan(12 * (await cost(100)));
});

test("the sum that spares counting delayed jobs follows every change", async () => {
  const queue = await open({ perKey: { rate: { jobs: 1, perMs: 600_000 } } });
  const later = (id: string, more = {}) => job(id, { delayMs: 600_000, ...more });
  const latest = later("latest", { dedupe: true, unique: "latest" });
  const changes = [
    () => put(queue, ...idsOf("a", 5).map((id) => later(id)), later("soon", { delayMs: 1 }), latest, latest),
    () => put(queue, latest),
    () => put(queue, job("first", { key: "k" }), job("paced", { key: "k" })),
    async () => settle(queue, await take(queue), waitFor(["x"])),
    () => queue.signal!("first", "x", "1"),
    () => queue.runNow!("a1"),
    () => queue.cancel!("a2"),
    () => server.setClock(1_700_000_100_000).then(() => drain(queue)),
    () => queue.clear!(["ready"]),
    () => queue.moveOut!(2),
    async () => queue.moveIn!((await queue.moveOut!(0))!),
    () => sql.unsafe("delete from eddy.jobs where id = 'latest'; select eddy.tidy()"),
    () => queue.clear!(["delayed"]),
  ];
  for (const change of changes) {
    await change();
    const [row] = await sql`select count(*), (select sum(jobs) from eddy.delay_counts) from eddy.jobs
      where state = 'delayed' and queue > 0`;
    expect(row!.sum, String(change)).toBe(row!.count);
  }
});
