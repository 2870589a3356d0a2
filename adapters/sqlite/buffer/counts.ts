/**
 * Keeps count of the jobs in `eddy_jobs`, because counting them reads a billed row for each.
 *
 * @module
 */

import type { SqlRow, SqlStatement } from "../connection/driver.ts";
import { prepareStatements, TURN_WAITING } from "../tables/statements.ts";
import { ADDS, CLAIMS, DELETES, type Prepare, RECOUNTS, UPDATES } from "../tables/uses.ts";
import type { BufferedCounts } from "./contents.ts";
import { statementOf } from "./part.ts";
import type { BufferRow } from "./row.ts";

export class JobCounts {
  readonly #row: BufferRow;
  readonly #count: SqlStatement;
  readonly #jobAt: SqlStatement;
  readonly #lastJob: SqlStatement;

  constructor(row: BufferRow, prepare: Prepare) {
    this.#row = row;
    this.#count = prepareStatements({ prepare }).counts;
    this.#jobAt = prepare("SELECT queue, state, turn FROM eddy_jobs WHERE seq = ?");
    this.#lastJob = prepare("SELECT queue, state, turn FROM eddy_jobs ORDER BY seq DESC LIMIT 1");
  }

  of(queue: number): BufferedCounts {
    const known = this.#row.read().counts[queue];
    // A count gets negative if the application has inserted jobs with SQL of its own.
    if (known !== undefined && Object.values(known).every((jobs) => jobs >= 0)) return known;
    const counted = this.#count.get(queue) as BufferedCounts;
    this.#row.edit().counts[queue] = counted;
    return counted;
  }

  /** Returns a statement that also applies its declared effect to the counts. */
  counting(statement: SqlStatement, uses: number): SqlStatement {
    if (!(uses & (ADDS | CLAIMS | UPDATES | DELETES | RECOUNTS))) return statement;
    return statementOf((...params) => {
      const seq = params.at(-1) ?? null;
      const before = uses & (UPDATES | DELETES) ? this.#jobAt.get(seq) : undefined;
      const rows = statement.all(...params);
      const [queue, state] = params;
      // A new job that is `held` may wait for its key.
      if (uses & ADDS) this.#add(state === "held" ? this.#lastJob.get() : { queue, state }, 1);
      else if (uses & CLAIMS) this.#add({ queue, state: "ready" }, -rows.length);
      else if (uses & RECOUNTS) this.#row.edit().counts = {};
      else if (before !== undefined) {
        this.#add(before, -1);
        // If no job has this `seq` now, the update gave it the highest one.
        if (uses & UPDATES) this.#add(this.#jobAt.get(seq) ?? this.#lastJob.get(), 1);
      }
      return rows;
    });
  }

  #add({ queue, state, turn }: SqlRow = {}, jobs: number): void {
    const kind = turn === TURN_WAITING ? "waiting" : (state as keyof BufferedCounts | "held");
    if (kind === "held") return;
    const counts = this.#row.edit().counts[Number(queue)];
    if (counts !== undefined) counts[kind] += jobs;
  }
}
