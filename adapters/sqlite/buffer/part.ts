import type { SqlRow, SqlStatement, SqlValue } from "../connection/driver.ts";
import type { Statements } from "../tables/statements.ts";

/** The result of a statement: its rows, a single row, or nothing. */
// biome-ignore lint/suspicious/noConfusingVoidType: statements that only write return nothing
export type Rows = readonly SqlRow[] | SqlRow | undefined | void;

export type StatementName = {
  [Name in keyof Statements]: Statements[Name] extends SqlStatement ? Name : never;
}[keyof Statements];

/** The part of the buffer that stands in front of one table. */
export interface BufferPart {
  /** Versions of statements that also see the buffer. They have the same parameters and results. */
  readonly statements: { readonly [Name in StatementName]?: (...params: never[]) => Rows };
  /** The flag of the statements that need this part's rows in the table. See `uses.ts`. */
  readonly flag: number;
  /** Moves all rows to the table. */
  spill(): void;
}

/** Returns a statement that calls a function. */
export function statementOf(run: (...params: SqlValue[]) => Rows): SqlStatement {
  const all = (...params: SqlValue[]): readonly SqlRow[] => {
    const rows = run(...params) ?? [];
    return Array.isArray(rows) ? rows : [rows as SqlRow];
  };
  return { run, all, get: (...params) => all(...params)[0] };
}
