/** Compares the flags of each statement (`adapters/sqlite/tables/uses.ts`) with what SQLite does when it runs it. */
import { Database } from "bun:sqlite";
import { describe, expect, test } from "bun:test";
import type { BufferedQueueColumns } from "../../../adapters/sqlite/buffer/contents.ts";
import { JobCounts } from "../../../adapters/sqlite/buffer/counts.ts";
import { statementOf } from "../../../adapters/sqlite/buffer/part.ts";
import { BufferRow } from "../../../adapters/sqlite/buffer/row.ts";
import type { SqlDriver, SqlRow, SqlValue } from "../../../adapters/sqlite/connection/driver.ts";
import { FollowUpOutbox } from "../../../adapters/sqlite/enqueue/outbox.ts";
import { prepareSchema } from "../../../adapters/sqlite/tables/schema.ts";
import {
  prepareStatements,
  TURN_HELD,
  TURN_NEXT,
  TURN_WAITING,
} from "../../../adapters/sqlite/tables/statements.ts";
import * as Use from "../../../adapters/sqlite/tables/uses.ts";

interface Declared {
  readonly sql: string;
  readonly uses: number;
}

const TABLE_FLAGS = Use.JOBS | Use.LEASES | Use.SEEN | Use.QUEUES;
/** The flags of every statement that was prepared, by its text. */
const declared = new Map<string, number>();

/** Returns a database with all tables. The outbox creates its own when it is used. */
function database(): SqlDriver & { readonly using: Use.Using } {
  const db = new Database(":memory:");
  const prepare: Use.Prepare = (sql) => statementOf((...params) => db.query(sql).all(...params) as SqlRow[]);
  const using: Use.Using = (uses) => (sql) => {
    declared.set(sql, uses);
    return Object.assign(prepare(sql), { sql, uses });
  };
  const driver = {
    maxValueBytes: 1_000,
    exec: (sql: string) => void db.run(sql),
    prepare,
    using,
    transaction: <T>(fn: () => T) => fn(),
    close: () => db.close(),
  };
  prepareSchema(driver);
  const outbox = new FollowUpOutbox(driver);
  const job = { id: "a", body: "", headers: {}, priority: "normal", delayMs: 0, dedupe: false } as const;
  outbox.add("from", { queue: "to", job, dedupeWindowMs: 0 }, 1);
  outbox.count("from");
  for (const route of outbox.routes())
    outbox.remove({ ...route, sender: "", entries: outbox.oldest(route, 1) });
  return driver;
}

const driver = database();
const { groups, mailboxes, records, ...statements } = prepareStatements(driver);
const named = statements as unknown as Record<keyof typeof statements, Declared>;

const paramsOf = (sql: string): SqlValue[] => Array.from(sql.matchAll(/\?/g), () => 1);
const explain = (how: string, sql: string, db = driver) => db.prepare(`${how} ${sql}`).all(...paramsOf(sql));

/** Returns the tables that a statement opens with one of these instructions, also through an index. */
function tablesOf(sql: string, ...opcodes: string[]): unknown[] {
  const table = driver.prepare("SELECT tbl_name FROM sqlite_schema WHERE rootpage = ?");
  return explain("EXPLAIN", sql)
    .filter(({ opcode }) => opcodes.includes(String(opcode)))
    .map(({ p2 }) => table.get(Number(p2))?.tbl_name);
}

const writesJobs = (sql: string): boolean => tablesOf(sql, "OpenWrite").includes("eddy_jobs");

describe("the declared tables", () => {
  const TABLE_OF: Record<keyof BufferedQueueColumns, string> = {
    memo: "eddy_queues",
    recent: "eddy_queues",
    normal_passed: "eddy_queues",
    low_passed: "eddy_queues",
    later: "eddy_history",
  };
  const withoutColumns = database();
  for (const [column, table] of Object.entries(TABLE_OF))
    withoutColumns.exec(`ALTER TABLE ${table} RENAME ${column} TO no_${column}`);

  function needsBufferedColumn(sql: string): boolean {
    try {
      explain("EXPLAIN", sql, withoutColumns);
      return false;
    } catch (error) {
      if (/no such column|no column named/.test(String(error))) return true;
      throw error;
    }
  }

  function flagsOf(sql: string): number {
    const opened = tablesOf(sql, "OpenRead", "OpenWrite", "ReopenIdx");
    const readsJobs = explain("EXPLAIN QUERY PLAN", sql)
      .map(({ detail }) => String(detail))
      .some((step) => / eddy_jobs\b/.test(step) && !/INDEX eddy_(delayed|dead|dead_ids|turns)\b/.test(step));
    return (
      (readsJobs || writesJobs(sql) ? Use.JOBS : 0) |
      (opened.includes("eddy_leases") ? Use.LEASES : 0) |
      (opened.includes("eddy_seen") ? Use.SEEN : 0) |
      (needsBufferedColumn(sql) ? Use.QUEUES : 0)
    );
  }

  test("are those that SQLite uses", () => {
    expect(declared.size).toBeGreaterThan(130);
    for (const [sql, uses] of declared)
      expect({ sql, uses: uses & TABLE_FLAGS }).toEqual({ sql, uses: flagsOf(sql) });
  });
});

describe("the declared effect", () => {
  /** The state, key and turn of each kind of job. The first two are held. */
  const JOBS: SqlValue[][] = [
    ["held", null, null],
    ["held", "k", TURN_HELD],
    ["held", "k", TURN_WAITING],
    ["ready", null, null],
    ["ready", "l", TURN_NEXT],
    ["delayed", null, null],
    ["dead", null, null],
  ];
  const newJob = ([state = null, key = null, turn = null]: SqlValue[]): SqlValue[] => [
    ...[1, state, 1, 0, 0, "id", "", "", null, null],
    ...[key, turn],
  ];
  /** Parameters for the job at `seq`. Other statements get ones, and then the `seq`. */
  const PARAMS: Record<string, (seq: number, job: SqlValue[]) => SqlValue[]> = {
    addJob: (_, job) => newJob(job),
    addMoved: (_, job) => [...newJob(job), 0, null, null, null, null],
    hold: (seq) => [1, 1, seq],
    call: (seq) => ["ready", null, seq],
    // Its callers only remove jobs that are in no count.
    remove: (seq) => [1 + (seq % 2)],
  };

  /** Returns the first job for which the statement leaves wrong counts, if it has these flags. */
  function miscounted(name: string, { sql, uses }: Declared): SqlValue[] | undefined {
    return JOBS.find((job, index) => {
      driver.exec("BEGIN; INSERT INTO eddy_queues (n, name) VALUES (1, 'q')");
      try {
        for (const one of JOBS) statements.addJob.run(...newJob(one));
        const row = new BufferRow(driver);
        const counts = new JobCounts(row, driver.prepare);
        const params = PARAMS[name]?.(index + 1, job) ?? paramsOf(sql).fill(index + 1, -1);
        return row.transaction(() => {
          counts.of(1);
          counts.counting(driver.prepare(sql), uses).run(...params);
          return !Bun.deepEquals(counts.of(1), statements.counts.get(1));
        });
      } finally {
        driver.exec("ROLLBACK");
      }
    });
  }

  test("keeps the counts right, whatever the state of the job", () => {
    const writers = Object.entries(named).filter(([, { sql }]) => writesJobs(sql));
    expect(writers.length).toBe([...declared.keys()].filter(writesJobs).length);
    expect(writers.filter(([name, statement]) => miscounted(name, statement))).toEqual([]);
  });

  test("is absent if a statement changes no job", () => {
    expect([...declared].filter(([sql, uses]) => uses & ~TABLE_FLAGS && !writesJobs(sql))).toEqual([]);
  });

  test.each([
    ["bury", 0],
    ["bury", Use.DELETES],
    ["clear", Use.UPDATES],
    ["hold", Use.UPDATES],
    ["addJob", Use.CLAIMS],
  ] as const)("is found to be wrong if %s has the flag %d", (name, uses) => {
    expect(miscounted(name, { sql: named[name].sql, uses })).toBeDefined();
  });
});
