/**
 * A buffer in front of the tables of a Durable Object.
 *
 * Cloudflare bills each row and index entry that is written, whatever its size. So short-lived rows share one
 * row, as JSON: new jobs, leases and recent ids. It is stored in the same transaction as the tables.
 *
 * The adapter does not know of the buffer. The statements that a successful job needs have versions here that
 * look in both places. Any other statement first spills the parts that it declares into their tables. So a
 * new statement needs only its flags (`uses.ts`). If you change a statement, change its version here too.
 *
 * @module
 */
import type { SqlDriver, SqlStatement } from "../connection/driver.ts";
import { prepareStatements } from "../tables/statements.ts";
import type { Using } from "../tables/uses.ts";
import { JobCounts } from "./counts.ts";
import { bufferedJobs } from "./jobs.ts";
import { bufferedLeases } from "./leases.ts";
import { statementOf } from "./part.ts";
import { bufferedQueues } from "./queues.ts";
import { BufferRow } from "./row.ts";
import { bufferedSeen } from "./seen.ts";

export type Buffered = Required<Pick<SqlDriver, "transaction" | "replacements">> & { readonly using: Using };

/** Puts a buffer in front of a database. All connections to it have to share the result. Does no I/O. */
export function withBuffer(driver: Pick<SqlDriver, "prepare" | "transaction">): Buffered {
  const row = new BufferRow(driver);
  const { prepare } = driver;
  const counts = new JobCounts(row, prepare);
  const using: Using = (uses) => (text) => counts.counting(prepare(text), uses);
  const table = prepareStatements({ prepare, using });
  const jobs = bufferedJobs(row, table, counts, using);
  const parts = [
    jobs,
    bufferedLeases(row, table, prepare, jobs.spill),
    bufferedSeen(row, table, prepare),
    bufferedQueues(row, table),
  ];
  const replacements: Record<string, SqlStatement> = {};
  for (const [name, run] of parts.flatMap(({ statements }) => Object.entries(statements))) {
    replacements[name] = statementOf((...params) => row.within(() => run(...(params as never[]))));
  }
  return {
    replacements,
    transaction: (fn) => row.transaction(fn),
    using: (uses) => (text) => {
      const statement = using(uses)(text);
      return statementOf((...params) =>
        row.within(() => {
          for (const part of parts) if (uses & part.flag) part.spill();
          return statement.all(...params);
        }),
      );
    },
  };
}
