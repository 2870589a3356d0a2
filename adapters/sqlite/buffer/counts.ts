/**
 * Keeps count of the jobs in `eddy_jobs`, because counting them reads a billed row for each.
 *
 * @module
 */

import type { SqlDriver, SqlRow, SqlStatement } from "../driver.ts";
import { prepareStatements, WAITS } from "../statements.ts";
import type { Counts } from "./contents.ts";
import { statementOf } from "./part.ts";
import type { BufferRow } from "./row.ts";

const WRITES = /\b(INTO|UPDATE|DELETE FROM) eddy_jobs\b/;
/** Matches the statements that add one job. Their first parameters are its queue and its state. */
const ADDS_ONE = /^INSERT INTO eddy_jobs\s+\(queue, state,[^?]+VALUES \(\+?\?/;
/** The statement `remove`. Its job is held or being moved, so it is in no count. */
const REMOVE = "DELETE FROM eddy_jobs WHERE seq = +?";
/** Matches if the last parameter is the `seq` of the only row that changes. */
const CHANGES_ONE = /WHERE seq = \+?\?[^?]*$/;
const CLAIMS = /^UPDATE eddy_jobs INDEXED BY eddy_ready SET state = 'held'/;

export class JobCounts {
  readonly #row: BufferRow;
  readonly #driver: Pick<SqlDriver, "prepare">;
  readonly #count: SqlStatement;
  readonly #jobAt: SqlStatement;
  readonly #lastJob: SqlStatement;

  constructor(row: BufferRow, driver: Pick<SqlDriver, "prepare">) {
    this.#row = row;
    this.#driver = driver;
    this.#count = prepareStatements(driver).counts;
    this.#jobAt = driver.prepare("SELECT queue, state, turn FROM eddy_jobs WHERE seq = ?");
    this.#lastJob = driver.prepare("SELECT queue, state, turn FROM eddy_jobs ORDER BY seq DESC LIMIT 1");
  }

  of(queue: number): Counts {
    const known = this.#row.read().counts[queue];
    // A count gets negative if the application has inserted jobs with SQL of its own.
    if (known !== undefined && Object.values(known).every((jobs) => jobs >= 0)) return known;
    const counted = this.#count.get(queue) as Counts;
    this.#row.edit().counts[queue] = counted;
    return counted;
  }

  /** Returns a statement that updates the counts. If its effect is unknown, the jobs are counted anew. */
  prepare(text: string): SqlStatement {
    const statement = this.#driver.prepare(text);
    if (!WRITES.test(text) || text === REMOVE) return statement;
    const [changesOne, addsOne, claims] = [CHANGES_ONE, ADDS_ONE, CLAIMS].map((kind) => kind.test(text));
    return statementOf((...params) => {
      const seq = params.at(-1) ?? null;
      const before = changesOne ? this.#jobAt.get(seq) : undefined;
      const rows = statement.all(...params);
      const [queue, state] = params;
      // A new job that is `held` may wait for its key.
      if (addsOne) this.#add(state === "held" ? this.#lastJob.get() : { queue, state }, 1);
      else if (claims) this.#add({ queue, state: "ready" }, -rows.length);
      else if (!changesOne) this.#row.edit().counts = {};
      else if (before !== undefined) {
        this.#add(before, -1);
        // A job that has lost its `seq` went to the end.
        if (text.startsWith("UPDATE")) this.#add(this.#jobAt.get(seq) ?? this.#lastJob.get(), 1);
      }
      return rows;
    });
  }

  #add({ queue, state, turn }: SqlRow = {}, jobs: number): void {
    const kind = turn === WAITS ? "waiting" : (state as keyof Counts | "held");
    if (kind === "held") return;
    const counts = this.#row.edit().counts[Number(queue)];
    if (counts !== undefined) counts[kind] += jobs;
  }
}
