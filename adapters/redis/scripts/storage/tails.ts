/**
 * The Lua code that stores large journals in keys of their own, because Upstash limits a key's size.
 *
 * A record's tail is its saved text and its body. While a run waits or is dead, a long tail is in the string
 * `tail:NAME`, and the record ends with `⇥@NAME:SIZE⏎`. Leases and replies have whole records.
 *
 * @module
 */
import { lua } from "../base/lua.ts";

/** A shorter tail stays in its record, which saves three commands for each wait. In bytes. */
const MAX_TAIL_BYTES = 2_000;

export const TAILS = lua`
-- Returns the key of a detached tail, its size, and its position. The record begins at start in the text.
local function tail_of(q, text, start)
  if string.byte(text, -1) ~= 10 or string.find(text, '\n', start or 1, true) ~= #text then return end
  if not contains(text, '\t@') then return end
  local at, name, size = string.match(text, '()\t@(%d+):(%d+)\n$', math.max(1, #text - 40))
  return at and q.prefix .. 'tail:' .. name, size, at
end

local function whole_size(record) return #record + (select(2, tail_of(state, record)) or 0) end

-- Returns the record to store in a shared key. The name is a new place, by default that of the record.
local function detach(record, name)
  local at = #record > ${MAX_TAIL_BYTES} and level_of(record) and #record + 1 - #split_waits(record).tail
  local tail = at and string.sub(record, at) or ''
  -- Only runs, so that plain jobs stay on the fast path.
  if #tail <= ${MAX_TAIL_BYTES} or not contains(tail, '\\"run\\":') or string.byte(tail, 1) ~= 9 then return record end
  name = name or string.match(record, '^%d+')
  mark_runs(state)
  store({'SET', PREFIX .. 'tail:' .. name, tail}, {'UNLINK', PREFIX .. 'tail:' .. name})
  return string.sub(record, 1, at) .. '@' .. name .. ':' .. whole(#tail) .. '\n'
end

-- Returns the text with its tail. If someone has deleted that, readers report the job as broken.
local function attach(text, start)
  local key, _, at = tail_of(state, text, start)
  local tail = key and call('GET', key)
  return tail and string.sub(text, 1, at - 1) .. tail or text
end

-- Call after noting the removal of a record.
local function drop_tail(q, record)
  local key = tail_of(q, record)
  if key then unindex({'UNLINK', key}) end
end
`;
