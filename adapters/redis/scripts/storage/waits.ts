/**
 * The Lua code for the part of a record that holds the job's wait and its signals.
 *
 * That part follows the headers: `␍NAMES␍CHILDREN`, and `␍NAME VALUE` for each signal.
 * Each name, and each child's `QUEUE|ID`, has a space on both sides.
 * Only a job in its wait's delay has names.
 *
 * So signals move and end with their job, and need neither a key nor a command of their own.
 *
 * @module
 */
import { lua } from "../base/lua.ts";

export const WAITS = lua`
-- Returns names, children and signals as they are stored, and the head and the tail of the record.
local function split_waits(record)
  local first = headers_end(record, 1)
  local waits = {head = string.sub(record, 1, first - 1), names = '', children = '', signals = ''}
  local last = first
  if string.sub(record, first, first) == '\r' then
    -- gopher-lua fails if a search starts beyond the end.
    local function find(byte, from) return from <= #record and string.find(record, byte, from, true) or #record + 1 end
    last = math.min(find('\t', first), find('\n', first))
    local second = math.min(last, find('\r', first + 1))
    local third = math.min(last, find('\r', second + 1))
    waits.names = string.sub(record, first + 1, second - 1)
    waits.children = string.sub(record, second + 1, third - 1)
    waits.signals = string.sub(record, third, last - 1)
  end
  waits.tail = string.sub(record, last)
  return waits
end

-- Returns the record with some of those parts replaced.
local function with_waits(record, parts)
  if not level_of(record) then return record end
  local old = split_waits(record)
  local text = '\r' .. (parts.names or old.names) .. '\r' .. (parts.children or old.children) ..
    (parts.signals or old.signals)
  return old.head .. (#text > 2 and text or '') .. old.tail
end
`;

/** The part that reads signals. */
export const SIGNAL_NAMES = lua`
-- True if the list has the item, or else the other one.
local function is_listed(list, item, other)
  return contains(list, ' ' .. item .. ' ') or other and contains(list, ' ' .. other .. ' ')
end

local function signal_names(signals)
  local names, at = {}, contains(signals, '\r')
  while at do
    names[#names + 1] = string.match(signals, '^[!-~]*', at + 1)
    at = string.find(signals, '\r', at + 1, true)
  end
  return names
end
`;
