/**
 * A queue's history. Its first entry is usually a long summary that rarely changes, so it is stored apart.
 *
 * @module
 */
import type { HistoryWrite } from "../../../src/broker.ts";
import { writeHistory } from "../../kit/history.ts";
import type { Tables } from "./statements.ts";

export function historyOf({ sql, queue }: Tables): string[] {
  const row = sql.history.get(queue);
  return row === undefined ? [] : [row.first, ...JSON.parse(String(row.later))];
}

/** Returns the `history` of the exchange's reply. Call within a transaction. */
export function addToHistory(tables: Tables, write: HistoryWrite): readonly string[] | undefined {
  const { sql, queue } = tables;
  const entries = historyOf(tables);
  const [before] = entries;
  const reply = writeHistory(entries, write);
  const [first = "", ...later] = entries;
  if (first !== before) sql.setFirstEntry.run(first, queue);
  sql.setLaterEntries.run(JSON.stringify(later), queue);
  return reply;
}
