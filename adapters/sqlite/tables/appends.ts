/**
 * Texts that are appended to a held job's saved text. SQLite rewrites a whole row to change one column. So
 * they wait in `eddy_appends`, and join the job's row when its lease lets go of it.
 *
 * @module
 */
import type { SqlRow } from "../connection/driver.ts";
import type { Statements } from "./statements.ts";

/** Appends share a row up to this many characters, because a Durable Object pays for each deleted row. */
const PART_LENGTH = 8_000;

export function append(sql: Statements, seq: number, text: string): void {
  const last = sql.lastAppended.get(seq) ?? { part: 0, text: "" };
  // Repeats of a long text could make the job's row larger than a Durable Object allows.
  if (text.length > PART_LENGTH && last.text === text) return;
  const fits = String(last.text).length + text.length <= PART_LENGTH;
  sql.append.run(seq, Number(last.part) + (fits ? 0 : 1), text);
}

/** Returns a held job's row with its whole saved text. */
export function withAppended(sql: Statements, row: SqlRow): SqlRow {
  const text = appendedTo(sql, Number(row.seq));
  return text === undefined ? row : { ...row, saved: `${row.saved ?? ""}${text}` };
}

/** Moves the appended texts into the job's row. */
export function joinAppended(sql: Statements, seq: number): void {
  const text = takeAppended(sql, seq);
  if (text !== undefined) sql.saveAppended.run(text, seq);
}

/** Deletes the appended texts, and returns them. */
export function takeAppended(sql: Statements, seq: number): string | undefined {
  const text = appendedTo(sql, seq);
  if (text !== undefined) sql.forgetAppended.run(seq);
  return text;
}

function appendedTo(sql: Statements, seq: number): string | undefined {
  const parts = sql.appended.all(seq);
  return parts.length === 0 ? undefined : parts.map(({ text }) => text).join("");
}
