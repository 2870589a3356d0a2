// needs: slow
/**
 * Tests the SQLite adapter with a minimal driver like a Durable Object's `ctx.storage`: one `exec` with
 * bindings that returns a cursor, blobs as `ArrayBuffer`, transactions by callback, and neither `BEGIN` nor
 * `PRAGMA`. So the adapter depends on nothing of `bun:sqlite`.
 */

import { Database } from "bun:sqlite";
import type { Harness } from "../../../adapters/conformance/run_cases.ts";
import {
  type SqlDriver,
  SqliteBroker,
  type SqlRow,
  type SqlSource,
  type SqlValue,
} from "../../../adapters/sqlite/mod.ts";
import { EXPECTED } from "../conformance/harnesses.ts";
import { conformance } from "../conformance/run.ts";

/** A storage whose connections share one database, and count its writes. */
class ObjectStorage {
  readonly #db = new Database(":memory:");
  commits = 0;

  exec(sql: string, ...bindings: SqlValue[]): { toArray(): SqlRow[] } {
    if (/\b(BEGIN|COMMIT|ROLLBACK|SAVEPOINT|PRAGMA|ATTACH)\b/.test(sql))
      throw new Error(`not allowed: ${sql}`);
    if (bindings.length > 100) throw new Error("too many bindings");
    if (bindings.length === 0 && sql.split(";").length > 2) {
      this.#db.run(sql);
      return { toArray: () => [] };
    }
    const rows = this.#db.query(sql).all(...bindings) as Record<string, unknown>[];
    return {
      toArray: () =>
        rows.map((row) =>
          Object.fromEntries(
            Object.entries(row).map(([name, value]) => [
              name,
              value instanceof Uint8Array ? value.slice().buffer : value,
            ]),
          ),
        ),
    };
  }

  transactionSync<T>(fn: () => T): T {
    const result = this.#db.transaction(fn).immediate();
    this.commits += 1;
    return result;
  }

  stop(): void {
    this.#db.close();
  }
}

function over(storage: ObjectStorage): SqlSource {
  return {
    where: "the object's storage",
    trouble: () => "other",
    async open(): Promise<SqlDriver> {
      let own = 0;
      return {
        maxValueBytes: 2_000_000,
        exec: (sql) => {
          storage.exec(sql);
        },
        prepare: (sql) => ({
          run: (...params) => {
            storage.exec(sql, ...params);
          },
          get: (...params) => storage.exec(sql, ...params).toArray()[0],
          all: (...params) => storage.exec(sql, ...params).toArray(),
        }),
        transaction: (fn) => {
          const result = storage.transactionSync(fn);
          own += 1;
          return result;
        },
        otherCommits: () => storage.commits - own,
        close: () => {},
      };
    },
  };
}

const harness: Harness = {
  name: "sqlite",
  isFull: true,
  lacks: { waits: "its claims answer at once", publish: "it would cost as much as a save" },
  shortMs: 1000,
  async start() {
    const storage = new ObjectStorage();
    let nowMs = 1_700_000_000_000;
    return {
      connect: () => new SqliteBroker({ database: over(storage), wallNow: () => nowMs }),
      async passMs(ms) {
        nowMs += ms;
      },
      async stop() {
        storage.stop();
      },
    };
  },
};

conformance(harness, EXPECTED.sqlite);
