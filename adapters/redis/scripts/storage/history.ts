/**
 * Stores a queue's history in the list `history`. An entry costs one command.
 *
 * @module
 */
import { type HistoryWrite, MAX_HISTORY_ENTRIES, SUMMARIZE_EVERY } from "../../../../src/broker.ts";
import { lua } from "../base/lua.ts";

/** Returns the arguments that `write_history` reads. */
export function historyArgs(history: HistoryWrite | undefined): string[] {
  if (history === undefined) return [""];
  const { add, replace } = history;
  return replace === undefined ? [add, "0"] : [add, String(replace.count), replace.ifStartsWith, replace.by];
}

export const HISTORY = lua`
-- Returns all entries if they are due for a summary, or else 0. A refused write does not fail the script.
local function write_history()
  local entry = arg()
  if entry == '' then return 0 end
  local key, count = PREFIX .. 'history', tonumber(arg())
  if count > 0 then
    local start, summary, first = arg(), arg(), try('LINDEX', key, 0)
    if type(first) == 'string' and string.sub(first, 1, #start) == start then
      local _, refusal = write({'LSET', key, count - 1, summary})
      if not refusal and count > 1 then insist({'LPOP', key, count - 1}) end
    end
  end
  local length, refusal = write({'RPUSH', key, entry})
  if refusal then return 0 end
  if length > ${MAX_HISTORY_ENTRIES} then
    insist({'RPOP', key, length - ${MAX_HISTORY_ENTRIES}})
  elseif length % ${SUMMARIZE_EVERY} > 0 then
    return 0
  end
  return call('LRANGE', key, 0, -1)
end
`;
