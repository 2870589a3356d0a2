/**
 * The table of records, and its statements.
 *
 * @module
 */
import { MAIN_RECORD, MAX_RECORDS } from "../../../src/broker.ts";
import type { Prepare } from "./uses.ts";

export const RECORD_TABLE = `
CREATE TABLE IF NOT EXISTS eddy_records (
  queue INTEGER NOT NULL,
  name TEXT NOT NULL,
  version TEXT NOT NULL,
  due_at INTEGER,
  value TEXT NOT NULL,
  PRIMARY KEY (queue, name)
) STRICT, WITHOUT ROWID;

CREATE INDEX IF NOT EXISTS eddy_records_due ON eddy_records (queue, due_at) WHERE due_at IS NOT NULL;
`;

const SUMMARY = `json_array(
  (SELECT version FROM eddy_records WHERE queue = n AND name = '${MAIN_RECORD}'),
  (SELECT min(due_at) FROM eddy_records INDEXED BY eddy_records_due WHERE queue = n AND due_at IS NOT NULL)
)`;

const STATEMENTS = {
  get: "SELECT version, value FROM eddy_records WHERE queue = ? AND name = ?",
  version: "SELECT version FROM eddy_records WHERE queue = ? AND name = ?",
  range: "SELECT name FROM eddy_records WHERE queue = ? AND name > ? AND name < ? ORDER BY name LIMIT ?",
  due: `SELECT name FROM eddy_records INDEXED BY eddy_records_due WHERE queue = ? AND due_at <= ?
    ORDER BY due_at LIMIT ${MAX_RECORDS + 1}`,
  put: "INSERT OR REPLACE INTO eddy_records (queue, name, version, due_at, value) VALUES (?, ?, ?, ?, ?)",
  replace: `UPDATE OR REPLACE eddy_records SET name = ?, version = ?, due_at = ?, value = ?
    WHERE queue = ? AND name = ? AND value = '' RETURNING 1`,
  delete: "DELETE FROM eddy_records WHERE queue = ? AND name = ?",
  // Claims read the queue's row anyway.
  summarize: `UPDATE eddy_queues SET records = ${SUMMARY} WHERE n = ? AND records IS NOT ${SUMMARY} RETURNING n`,
};

export function recordStatements(prepare: Prepare): Record<keyof typeof STATEMENTS, ReturnType<Prepare>> {
  const entries = Object.entries(STATEMENTS).map(([name, sql]) => [name, prepare(sql)]);
  return Object.fromEntries(entries);
}
