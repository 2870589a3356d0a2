// needs: slow
/**
 * Tests the tables: what other programs can insert, what is stored and forgotten, and which indexes are used.
 */

import { Database } from "bun:sqlite";
import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import {
  ACK,
  bytes,
  claim,
  counts,
  DEAD,
  drain,
  ids,
  idsOf,
  job,
  put,
  settle,
  take,
} from "../../../adapters/conformance/steps.ts";
import { prepareSchema } from "../../../adapters/sqlite/tables/schema.ts";
import { prepareStatements } from "../../../adapters/sqlite/tables/statements.ts";
import type { BrokerQueue, Delivery } from "../../../src/broker.ts";
import { Scratch } from "../../support/sqlite_scratch.ts";

let scratch: Scratch;
let nowMs: number;
let queue: BrokerQueue;
let db: Database;

beforeEach(async () => {
  scratch = new Scratch();
  nowMs = 1_700_000_000_000;
  queue = await scratch.queue(undefined, () => nowMs);
  db = new Database(scratch.file);
});
afterEach(async () => {
  db.close();
  await scratch.remove();
});

function count(table: string): number {
  return (db.query(`SELECT count(*) AS n FROM ${table}`).get() as { n: number }).n;
}

/** The SQL in the module's documentation. */
function documented(): string {
  const source = readFileSync(join(import.meta.dir, "../../../adapters/sqlite/mod.ts"), "utf8");
  const block = /```sql\n([\s\S]*?)```/.exec(source)?.[1] ?? "";
  return block.replaceAll(/^ \* ?/gm, "");
}

describe("jobs inserted by another program", () => {
  test("are like any other job if they use the documented statements", async () => {
    const emails = scratch
      .broker(undefined, () => Date.now())
      .queue("emails", {
        leaseMs: 30_000,
        requestTimeoutMs: 5000,
        dedupeWindowMs: 60_000,
      });
    await emails.open();
    const before = Date.now();
    db.run(documented());
    const [delivery] = await take(emails);
    expect(delivery).toMatchObject({
      id: "welcome-42",
      body: '{"to":"ada@example.org"}',
      attempt: 1,
      suspect: false,
      headers: {},
      priority: "normal",
    });
    expect(delivery?.broken).toBeUndefined();
    expect(delivery?.enqueuedAt).toBeGreaterThanOrEqual(before - 1);
    expect(delivery?.enqueuedAt).toBeLessThanOrEqual(Date.now());
    expect(await settle(emails, [delivery as Delivery], ACK)).toEqual(["done"]);
  });

  test("notify a watcher", async () => {
    const woken = Promise.withResolvers<void>();
    const watch = await queue.watch!(woken.resolve, woken.reject);
    db.run("INSERT INTO eddy_jobs (queue, id, body) VALUES (1, 'a', x'00ff')");
    await woken.promise;
    expect(bytes((await take(queue))[0]?.body ?? "")).toEqual(Uint8Array.of(0, 255));
    await watch.close();
  });

  test("can have a level, headers and a due time", async () => {
    const add = db.prepare(
      "INSERT INTO eddy_jobs (queue, id, body, level, headers, state, due_at) VALUES (1, ?, '', ?, ?, ?, ?)",
    );
    add.run("later", 1, "", "delayed", nowMs + 500);
    add.run("low", 2, '{"a":"b"}', "ready", null);
    add.run("high", 0, "", "ready", null);
    const deliveries = await take(queue);
    expect(ids(deliveries)).toEqual(["high", "low"]);
    expect(deliveries[1]?.headers).toEqual({ a: "b" });
    nowMs += 500;
    expect(ids(await take(queue))).toEqual(["later"]);
  });

  test("take turns with others of their key if they were delayed", async () => {
    const add = db.prepare(
      "INSERT INTO eddy_jobs (queue, id, body, key, state, due_at) VALUES (1, ?, '', 'a', 'delayed', 0)",
    );
    for (const id of ["a1", "a2", "a3"]) add.run(id);
    await put(queue, "other");
    expect(ids(await take(queue, 3))).toEqual(["other", "a1", "a2"]);
    expect(ids(await take(queue))).toEqual(["a3"]);
  });

  test("are rejected by the tables if they make no sense", () => {
    const refused = [
      "(queue, id, body) VALUES (1, 'a', 12)",
      "(queue, id, body) VALUES (1, 'a', NULL)",
      "(queue, id, body) VALUES (NULL, 'a', '')",
      "(queue, id, body, level) VALUES (1, 'a', '', 3)",
      "(queue, id, body, state) VALUES (1, 'a', '', 'waiting')",
      "(queue, id, body, state) VALUES (1, 'a', '', 'delayed')",
    ];
    for (const values of refused)
      expect(() => db.run(`INSERT INTO eddy_jobs ${values}`)).toThrow("constraint failed");
    expect(count("eddy_jobs")).toBe(0);
  });

  test("that cannot be read are delivered as broken with their body, and hold up no other job", async () => {
    const add = db.prepare("INSERT INTO eddy_jobs (queue, id, body, headers) VALUES (1, ?, 'kept', ?)");
    for (const headers of ['{"a":', "[]", "null", '{"a":1}', "text"]) add.run("a", headers);
    add.run("not an id", "");
    add.run("sound", '{"a":"b"}');
    const deliveries = await take(queue);
    expect(deliveries.map((one) => one.broken)).toEqual([
      ...Array.from({ length: 5 }, () => "its stored headers are not a JSON object of texts"),
      "its stored id is not 1 to 200 printable ASCII characters without space and |",
      undefined,
    ]);
    expect(deliveries.every((one) => one.body === "kept")).toBe(true);
    expect(await settle(queue, deliveries, DEAD)).toEqual(deliveries.map(() => "done"));
    expect(await queue.peek!("dead", 10)).toHaveLength(7);
  });
});

describe("the stored data", () => {
  test("is complete after all connections were closed", async () => {
    await put(
      queue,
      "ready",
      "dead",
      "held",
      job("delayed", { delayMs: 5000 }),
      job("once", { dedupe: true }),
    );
    const [ready, dead, held] = (await take(queue, 3)) as [Delivery, Delivery, Delivery];
    await queue.settle([
      { delivery: ready, verdict: { kind: "release" } },
      { delivery: dead, verdict: DEAD },
    ]);
    await queue.exchange!({ settle: [], renew: [], remember: "memo" });
    db.close();
    await scratch.broker().close();
    const again = await scratch.queue(undefined, () => nowMs);
    db = new Database(scratch.file);
    expect(await counts(again)).toEqual({ ready: 2, delayed: 1, held: 1, dead: 1, paused: false });
    expect((await put(again, job("once", { dedupe: true })))[0]?.duplicate).toBe(true);
    expect(await settle(again, [held], ACK)).toEqual(["done"]);
    expect(again.memo).toBe("memo");
  });

  test("forgets an ended lease after a minute, a few with each claim", async () => {
    await put(queue, ...idsOf("a", 300));
    for (let i = 0; i < 100; i += 1) await settle(queue, await take(queue, 1), ACK);
    expect(count("eddy_leases")).toBe(100);
    nowMs += 60_000;
    for (let i = 0; i < 14; i += 1) await settle(queue, await take(queue, 1), ACK);
    expect(count("eddy_leases")).toBe(14);
  });

  test("forgets ids and requests after the window, a few with each enqueue", async () => {
    for (let i = 0; i < 50; i += 1) await put(queue, job(`a${i}`, { dedupe: true }));
    expect(count("eddy_seen")).toBe(50);
    await drain(queue);
    expect(count("eddy_seen")).toBe(100);
    nowMs += 60_000;
    for (let i = 0; i < 12; i += 1) await put(queue, "b");
    expect(count("eddy_seen")).toBe(12);
  });

  test("is not written by an idle claim", async () => {
    await put(queue, job("later", { delayMs: 5000 }));
    const version = db.prepare("PRAGMA data_version");
    const before = version.get();
    for (let i = 0; i < 20; i += 1) await claim(queue, 16);
    await queue.sizes!();
    await queue.peek!("delayed", 10);
    expect(version.get()).toEqual(before);
  });

  test("rounds fractions of a millisecond up", async () => {
    await put(queue, job("a", { delayMs: 10.2 }), job("b", { delayMs: Number.MAX_SAFE_INTEGER }));
    nowMs += 10.7;
    expect(await take(queue)).toEqual([]);
    nowMs += 0.5;
    const [a] = (await take(queue)) as [Delivery];
    await settle(queue, [a], { kind: "retry", delayMs: 0.1 });
    expect(ids(await take(queue))).toEqual([]);
    nowMs += 1;
    expect(ids(await take(queue))).toEqual(["a"]);
  });
});

test("a body that is a text is stored as TEXT, except with a NUL or half a character", async () => {
  const texts = ["", "plain \u{1F680}", "nul \0 within", "half \uD83D of a pair"];
  await put(queue, ...texts.map((body, i) => job(`a${i}`, { body })), job("b", { body: Uint8Array.of(65) }));
  const rows = db
    .query("SELECT typeof(body) AS type, length(CAST(body AS BLOB)) AS size FROM eddy_jobs")
    .all();
  expect(rows).toEqual([
    { type: "text", size: 0 },
    { type: "text", size: 10 },
    { type: "blob", size: 12 },
    { type: "blob", size: 18 },
    { type: "blob", size: 1 },
  ]);
});

test("a commit wakes nobody if it leaves no jobs to claim", async () => {
  const other = await scratch.queue(undefined, () => nowMs);
  let wakes = 0;
  const watch = await queue.watch!(
    () => {
      wakes += 1;
    },
    () => {},
  );
  await other.pause!();
  await put(other, "a");
  // Long enough for several checks of the watch.
  const lookOn = async () => {
    for (let i = 0; i < 6; i += 1) await new Promise((resolve) => setTimeout(resolve, 5));
  };
  await lookOn();
  expect(wakes).toBe(0);
  await other.clear!(["ready"]);
  await other.resume!();
  for (let i = 0; i < 3; i += 1) {
    await put(other, job("later", { delayMs: 5000 }));
    await lookOn();
  }
  // Once for the first job, which says when it is due. The others are not due sooner.
  expect(wakes).toBe(1);
  await watch.close();
});

test("more jobs can be listed than a call can have arguments", async () => {
  const many = 700_000;
  db.query(
    `WITH RECURSIVE counted (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM counted WHERE n < ?)
      INSERT INTO eddy_jobs (queue, id, body) SELECT 1, 'a' || n, '' FROM counted`,
  ).run(many);
  expect((await queue.peek!("ready", 1_000_000)).length).toBe(many);
});

/** Returns the text of each statement of the adapter. */
function statementTexts(): [name: string, sql: string][] {
  let last = "";
  const { groups, mailboxes, records, ...statements } = prepareStatements({
    prepare(sql) {
      last = sql;
      return { run: () => {}, get: () => undefined, all: () => [{ sql }] };
    },
  });
  expect(last).not.toBe("");
  return [statements, groups.statements, mailboxes.statements, records]
    .flatMap((some) => Object.entries(some))
    .map(([name, statement]) => [name, String(statement.all()[0]?.sql)]);
}

function planOf(sql: string): string[] {
  const plan = db.query(`EXPLAIN QUERY PLAN ${sql}`).all() as { detail: string }[];
  return plan.map(({ detail }) => detail);
}

describe("the cost of a claim", () => {
  test("is limited by indexes or row keys for each statement, for any statistics", async () => {
    // The worst possible statistics: those of tables with a single row.
    await put(queue, "a");
    await claim(queue, 1);
    db.run("ANALYZE");
    for (const [name, sql] of statementTexts()) {
      const scans = planOf(sql).filter((detail) =>
        /^SCAN (?!json_each|blocks|CONSTANT|eddy_queues|eddy_meta)/.test(detail),
      );
      expect({ name, scans }).toEqual({ name, scans: [] });
    }
  });

  test("contains no sorting, because indexes have the right order", () => {
    const sorting = statementTexts().filter(([, sql]) =>
      planOf(sql).some((detail) => /TEMP B-TREE/.test(detail)),
    );
    // A redrive by ids sorts only the dead letters that have those ids.
    expect(sorting.map(([name]) => name)).toEqual(["firstWaiting", "deadNamed"]);
  });

  test("does not include preparing statements again for new values", () => {
    // SQLite 3.54 does that for bare parameters.
    for (const [, sql] of statementTexts()) expect(sql).not.toMatch(/[^+]\?/);
  });

  test("is limited when many leases have expired, and all jobs are delivered in the end", async () => {
    await put(queue, ...idsOf("a", 900));
    await put(queue, ...idsOf("b", 900));
    for (let i = 0; i < 3; i += 1) await take(queue, 600);
    nowMs += 30_000;
    expect(ids(await take(queue, 1))).toEqual(["a1"]);
    expect(db.query("SELECT count(*) AS n FROM eddy_leases WHERE ended = 0").get()).toEqual({ n: 2 });
    expect(await queue.sizes!()).toMatchObject({ ready: 1199, held: 601 });
    expect(await drain(queue)).toHaveLength(1799);
  });

  test("is limited with a large backlog, and all jobs are delivered", async () => {
    for (let i = 0; i < 3; i += 1)
      await put(queue, ...idsOf(`d${i}.`, 1000).map((id) => job(id, { delayMs: 10 })));
    nowMs += 10;
    await claim(queue, 1);
    expect(
      (db.query("SELECT count(*) AS n FROM eddy_jobs WHERE state = 'delayed'").get() as { n: number }).n,
    ).toBe(2000);
    expect(await queue.sizes!()).toMatchObject({ ready: 2999, delayed: 0, held: 1 });
    expect(await drain(queue)).toHaveLength(2999);
  });
});

test("the adapter imports no runtime, so it loads without bun:sqlite", () => {
  const seen = new Set<string>();
  const open = [join(import.meta.dir, "../../../adapters/sqlite/mod.ts")];
  for (let file = open.pop(); file !== undefined; file = open.pop()) {
    if (seen.has(file)) continue;
    seen.add(file);
    for (const [, from = ""] of readFileSync(file, "utf8").matchAll(
      /^(?:import|export|\}) .*?from "([^"]+)";$/gm,
    )) {
      expect({ file, from }).toEqual({ file, from: expect.stringMatching(/^(\.\.?\/|valibot$|devalue$)/) });
      if (from.startsWith(".")) open.push(join(dirname(file), from));
    }
  }
  expect(seen.size).toBeGreaterThan(10);
  expect([...seen].some((file) => file.endsWith("bun_driver.ts"))).toBe(false);
});

/** Undoes the changes of the tables since version 4. */
function toVersion4(): void {
  db.run("ALTER TABLE eddy_jobs DROP COLUMN mailbox; ALTER TABLE eddy_leases DROP COLUMN signalled");
  db.run("DROP TABLE eddy_mailboxes");
  db.run("DROP INDEX eddy_generated_ids; DROP TABLE eddy_appends; DROP TABLE eddy_history");
  db.run("ALTER TABLE eddy_jobs DROP COLUMN retry_at; ALTER TABLE eddy_leases DROP COLUMN stopping");
  db.run("DROP TABLE eddy_records; ALTER TABLE eddy_queues DROP COLUMN records");
  db.run("UPDATE eddy_seen SET answer = CAST(answer AS REAL) WHERE kind = 'key'");
  db.run("DROP INDEX eddy_urgent; ALTER TABLE eddy_jobs DROP COLUMN urgent");
  db.run("ALTER TABLE eddy_done DROP COLUMN known_until");
  db.run("UPDATE eddy_meta SET value = '4' WHERE key = 'schema'");
}

function toVersion3(): void {
  toVersion4();
  db.run("DROP INDEX eddy_turns");
  for (const column of ["rules", "recent"]) db.run(`ALTER TABLE eddy_queues DROP COLUMN ${column}`);
  for (const column of ["key", "turn"]) db.run(`ALTER TABLE eddy_jobs DROP COLUMN ${column}`);
  db.run("ALTER TABLE eddy_done DROP COLUMN key");
  db.run("UPDATE eddy_meta SET value = '3' WHERE key = 'schema'");
}

function toVersion2(): void {
  toVersion3();
  db.run("DROP INDEX eddy_cancelled");
  db.run("DROP TABLE eddy_done");
  db.run("ALTER TABLE eddy_jobs DROP COLUMN saved");
  db.run("ALTER TABLE eddy_leases DROP COLUMN cancelled");
  db.run("UPDATE eddy_meta SET value = '2' WHERE key = 'schema'");
}

function toVersion1(): void {
  toVersion2();
  db.run("DROP INDEX eddy_ids");
  db.run("ALTER TABLE eddy_jobs DROP COLUMN dedupe_ms");
  db.run("CREATE TABLE eddy_crowd (connection TEXT NOT NULL PRIMARY KEY, at INTEGER NOT NULL) STRICT");
  db.run("UPDATE eddy_meta SET value = '1' WHERE key = 'schema'");
}

/** Returns the columns of each table and index. */
function layout(): unknown {
  return db
    .query(
      "SELECT m.name, group_concat(i.name) AS columns FROM sqlite_schema m, pragma_table_xinfo(m.name) i GROUP BY m.name",
    )
    .all();
}

describe("a file of an earlier version", () => {
  test("is upgraded from version 4, and a looser rate shortens no retry", async () => {
    const open = (perMs: number) =>
      scratch.queue(undefined, () => nowMs, {
        rules: { perKey: { ordered: true, rate: { jobs: 1, perMs } } },
      });
    const daily = await open(86_400_000);
    await put(daily, job("first", { key: "a" }), job("paced", { key: "a" }), job("failing", { key: "b" }));
    await settle(daily, await take(daily, 1), ACK);
    await settle(daily, await take(daily, 1), { kind: "retry", delayMs: 60_000 });
    toVersion4();
    const upgraded = await open(1000);
    expect(await take(upgraded)).toEqual([]);
    nowMs += 1015;
    expect(ids(await take(upgraded))).toEqual(["paced"]);
  });

  test("is upgraded from version 3 with jobs in all states and a pause", async () => {
    const before = layout();
    await put(queue, "done", "dead", "held", job("later", { delayMs: 5000 }), "ready");
    const [done, dead, held] = (await take(queue, 3)) as [Delivery, Delivery, Delivery];
    await settle(queue, [done], { kind: "ack", keep: { forMs: 60_000, most: 10 } });
    await settle(queue, [dead], DEAD);
    await queue.pause!();
    const jobs = async (of: BrokerQueue) =>
      Promise.all(
        (["ready", "delayed", "held", "dead", "done"] as const).map((state) => of.peek!(state, 10)),
      );
    const wanted = await jobs(queue);
    toVersion3();

    const upgraded = await scratch.queue(undefined, () => nowMs, { rules: { perKey: { ordered: true } } });
    expect(layout()).toEqual(before);
    expect(db.query("SELECT value FROM eddy_meta WHERE key = 'schema'").get()).toEqual({ value: "7" });
    expect(await jobs(upgraded)).toEqual(wanted);
    expect(wanted.map((some) => some.length)).toEqual([1, 1, 1, 1, 1]);
    expect(await take(upgraded)).toEqual([]);
    await upgraded.resume!();
    expect(await settle(upgraded, [held], ACK)).toEqual(["done"]);
    await put(upgraded, job("a1", { key: "a" }), job("a2", { key: "a" }));
    await upgraded.redrive!({ limit: 10 });
    nowMs += 5000;
    expect(ids(await drain(upgraded))).toEqual(["ready", "a1", "dead", "later", "a2"]);
  });

  test("is upgraded from version 2 with its jobs, leases and ids", async () => {
    const before = layout();
    await put(queue, "dead", "held", job("once", { dedupe: true }), job("later", { delayMs: 5000 }), "ready");
    const [dead, held] = (await take(queue, 2)) as [Delivery, Delivery];
    await settle(queue, [dead], DEAD);
    toVersion2();
    const upgraded = await scratch.queue(undefined, () => nowMs);
    expect(layout()).toEqual(before);
    expect(db.query("SELECT value FROM eddy_meta WHERE key = 'schema'").get()).toEqual({ value: "7" });
    expect(await counts(upgraded)).toEqual({ ready: 2, delayed: 1, held: 1, dead: 1, paused: false });
    expect((await put(upgraded, job("once", { dedupe: true })))[0]?.duplicate).toBe(true);
    const verdicts = [
      { delivery: held, verdict: { kind: "save", saved: "1" } },
      { delivery: held, verdict: { kind: "ack", keep: { forMs: 1000, most: 10 } } },
    ] as const;
    expect(await upgraded.settle(verdicts)).toEqual(["done", "done"]);
    expect(await upgraded.find!("held")).toMatchObject({ state: "done", saved: "1" });
    expect(await upgraded.runNow!("later")).toBe("delayed");
    expect(ids(await drain(upgraded))).toEqual(["once", "ready", "later"]);
  });

  test("is upgraded from version 1, too", async () => {
    const before = layout();
    await put(queue, "ready", "held", job("once"));
    const held = await take(queue, 1);
    // In version 1 an id was taken for a window after the enqueue, and its job had no mark.
    db.run("INSERT INTO eddy_seen (queue, kind, key, until) VALUES (1, 'job', 'once', ?)", [nowMs + 60_000]);
    toVersion1();
    const upgraded = await scratch.queue(undefined, () => nowMs);
    expect(layout()).toEqual(before);
    expect(await settle(upgraded, held, ACK)).toEqual(["done"]);
    expect((await put(upgraded, job("once", { dedupe: true })))[0]?.duplicate).toBe(true);
    expect(ids(await drain(upgraded))).toEqual(["held", "once"]);
    nowMs += 60_000;
    expect((await put(upgraded, job("once", { dedupe: true })))[0]?.duplicate).toBe(false);
    expect((await put(upgraded, job("once", { dedupe: true })))[0]?.duplicate).toBe(true);
  });
});

test("opening creates the tables in one transaction, and a second time changes nothing", async () => {
  const driver = await scratch.database().open();
  const version = db.prepare("PRAGMA schema_version");
  const before = version.get();
  prepareSchema(driver);
  expect(version.get()).toEqual(before);
  driver.close();
  driver.close();
});
