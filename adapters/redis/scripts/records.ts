/**
 * The Lua code that reads and writes records.
 *
 * A job is stored as a record, which is one line of fields and then the body:
 *
 * `place|enqueuedAt|attempts|suspect|level|encoding|id|headers⏎body`
 *
 * - `place`: the job's position in the queue. It has at least 12 digits, so that records sort by it.
 * - `level`: 0 for high priority, 1 for normal, 2 for low.
 * - `encoding`: `t` for text, `b` for base64, `x` for text with some bytes as `%hh`. A capital letter marks a
 *   record that was malformed, with its content as the body.
 * - `headers`: JSON, or nothing. A space in front marks a job that holds its id (see `NewJob.dedupe`), and
 *   `~` one that holds it only while it waits. Then comes `=KEY|` if the job has a key, or `>KEY|` if it is
 *   delayed and in turn (see `keys.ts`). The job's wait and signals may follow (see `waits.ts`), and then a
 *   tab and the JSON of the text that is saved with the job. Also see `tails.ts`.
 *
 * @module
 */
import { lua } from "./lua.ts";

/** Captures the id of a record. */
export const ID_PATTERN = "^%d+|%d+|%d+|.|.|.|([^|]+)|";

/**
 * No pattern may run along a body, a result or a saved text: gopher-lua gives up after a million repetitions.
 * Search for the byte that ends the run instead.
 */
export const RECORDS = lua`
-- Reserves places in a queue, and returns the first.
local function places(q, count) return must({'HINCRBY', q.prefix .. 'queue', 'place', count}) - count end
local function place(number) return string.format('%012.0f', number) end
local function leading_number(text) return tonumber((string.match(text, '^%d+'))) end
local function id_of(record) return string.match(record, '${ID_PATTERN}') end
local function level_of(record) return string.match(record, '^%d+|%d+|%d+|[01]|([012])|[tbxTX]|[^|]+|') end

-- Returns the first line of a dead letter, and its record.
local function split_letter(letter)
  local at = contains(letter, '\n') or 0
  return string.sub(letter, 1, math.max(0, at - 1)), string.sub(letter, at + 1)
end

-- True if the bytes are UTF-8.
local function is_text(bytes)
  local at = string.find(bytes, '[\128-\255]')
  while at do
    local lead = string.byte(bytes, at)
    if lead < 194 or lead > 244 then return false end
    local low = lead == 224 and 160 or lead == 240 and 144 or 128
    local high = lead == 237 and 159 or lead == 244 and 143 or 191
    for _ = 1, lead < 224 and 1 or lead < 240 and 2 or 3 do
      at = at + 1
      local byte = string.byte(bytes, at) or 0
      if byte < low or byte > high then return false end
      low = 128
      high = 191
    end
    at = at + 1
    -- Searches are slow in gopher-lua, which compiles the pattern each time.
    if (string.byte(bytes, at) or 0) < 128 then at = string.find(bytes, '[\128-\255]', at) end
  end
  return true
end

local escape
do
local escapes
function escape(bytes)
  if not escapes then
    escapes = {['%'] = '%25'}
    for byte = 128, 255 do escapes[string.char(byte)] = string.format('%%%02x', byte) end
  end
  -- In pieces, because gopher-lua copies the whole text for each replacement.
  if #bytes <= 1024 then return (string.gsub(bytes, '[%%\128-\255]', escapes)) end
  local half = math.floor(#bytes / 2)
  return escape(string.sub(bytes, 1, half)) .. escape(string.sub(bytes, half + 1))
end
end

-- Updates the size of the largest record.
local function measure(q, size)
  if size > q.largest then set_field(q, 'largest', size) end
end

-- The reverse of read.
local function record_of(number, at, attempts, suspect, level, rest)
  return place(number) .. '|' .. at .. '|' .. whole(attempts) .. '|' .. suspect .. '|' .. level .. '|' .. rest
end

-- Makes a record of other bytes. The job's time is now, unless it is given.
local function adopt(bytes, number, id, malformed, at)
  local encoding = 't'
  if not is_text(bytes) then
    encoding = 'x'
    bytes = escape(bytes)
  end
  if malformed then encoding = string.upper(encoding) end
  local record = record_of(number, at or whole(now()), 0, '0', '1', encoding .. '|' .. id .. '|\n' .. bytes)
  measure(state, #record)
  return record
end

-- Returns the first five fields of a record, and the text behind them. A malformed record is adopted first.
local function read(record, id)
  local number, at, attempts, suspect, level, rest =
    string.match(record, '^(%d+)|(%d+)|(%d+)|([01])|([012])|()[tbxTX]|[^|]+|')
  if not number then
    local new = places(state, 1)
    return read(adopt(record, new, id or ('malformed:' .. whole(now()) .. ':' .. whole(new)), true))
  end
  return tonumber(number), at, tonumber(attempts), suspect, level, string.sub(record, rest)
end

-- Returns the id if it is taken while the job waits, the key, and true if a delayed job is in turn.
local function marks(record)
  local id, unique, at = string.match(record, '^%d+|%d+|%d+|[01]|[012]|[tbx]|([^|]+)|([ ~]?)()')
  if not id then return end
  local sign, key = string.match(record, '^([=>])([^|]+)|', at)
  return unique == '~' and id, key, sign == '>'
end

-- Returns where the value of a header begins in a record, with or without its place and time, and the JSON.
local function header_at(record, name)
  local from = string.match(record, '^[%d|]+[tbx]|[^|]+|[ ~]?()')
  from = from and (string.match(record, '^[=>][^|]+|()', from) or from)
  if not from or string.sub(record, from, from) ~= '{' then return end
  local headers = string.sub(record, from, (string.find(record, '[\r\t\n]', from)))
  local _, last = contains(headers, '"' .. name .. '":"')
  return last and from + last, headers
end

-- Returns the record of a job with a key, with the sign that says whether it is delayed and in turn.
local function signed(record, sign)
  return (string.gsub(record, '^(%d+|%d+|%d+|.|.|.|[^|]+|[ ~]?)[=>]', '%1' .. sign))
end

-- Returns the jobs with new places, behind all others.
local function renumber(q, records)
  local number, renumbered = #records > 0 and places(q, #records), {}
  for i, record in ipairs(records) do
    if not level_of(record) then record = record_of(read(record)) end
    renumbered[i] = place(number + i - 1) .. string.sub(record, (contains(record, '|')))
  end
  return renumbered
end

-- Returns a list of records for each level, from 1 for high priority.
local function by_level(records)
  local lists = {{}, {}, {}}
  for _, record in ipairs(records) do table.insert(lists[tonumber(level_of(record) or 1) + 1], record) end
  return lists
end
`;
