/**
 * Formats figures as a table for people, and as lines of JSON for programs.
 *
 * @module
 */
import type { Row } from "./bench.ts";
import { written } from "./figures.ts";

/** The widths are fixed, so that a row can be printed before the next one is measured. */
const WIDTHS = [60, 9, 12, 32, 7, 14];
/** Columns of numbers, which are aligned to the right. */
const RIGHT = new Set([1, 4]);

function aligned(cells: readonly string[]): string {
  return cells
    .map((text, at) => (RIGHT.has(at) ? text.padStart(WIDTHS[at] ?? 0) : text.padEnd(WIDTHS[at] ?? 0)))
    .join("  ")
    .trimEnd();
}

export const TABLE_HEAD: string = aligned(["case", "value", "", "against", "ratio", "bar"]);

/** Returns a figure as a line of the table. */
export function tableLine(row: Row): string {
  return aligned([
    row.case,
    written(row.value),
    row.unit,
    row.against ?? "",
    row.ratio === undefined ? "" : `${written(row.ratio)} ×`,
    row.bar?.text ?? "",
    row.bar === undefined ? "" : row.bar.met ? "met" : "NOT MET",
  ]);
}

/** Returns a figure as a line of JSON. */
export function jsonLine(bench: string, row: Row): string {
  return JSON.stringify({
    bench,
    case: row.case,
    value: row.value,
    unit: row.unit,
    against: row.against ?? null,
    ratio: row.ratio ?? null,
  });
}

/** Prints a table with a column for each title, and a row for each figure. */
export function printColumns(columns: readonly (readonly [string, Record<string, number>])[]): void {
  const rows: Record<string, Record<string, string>> = {};
  for (const [title, figures] of columns)
    for (const [name, value] of Object.entries(figures))
      rows[name] = { ...rows[name], [title]: written(value) };
  console.table(rows);
}
