/**
 * Keeps a queue's history, for brokers that run JavaScript.
 *
 * @module
 */
import { type HistoryWrite, MAX_HISTORY_ENTRIES, SUMMARIZE_EVERY } from "../../src/broker.ts";

/** Changes the entries in place. Returns the `history` of the exchange's reply. */
export function writeHistory(
  entries: string[],
  { replace, add }: HistoryWrite,
): readonly string[] | undefined {
  if (replace !== undefined && entries[0]?.startsWith(replace.ifStartsWith))
    entries.splice(0, replace.count, replace.by);
  if (entries.length < MAX_HISTORY_ENTRIES) entries.push(add);
  return entries.length % SUMMARIZE_EVERY === 0 ? [...entries] : undefined;
}
