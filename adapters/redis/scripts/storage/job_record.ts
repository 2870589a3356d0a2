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
 *   delayed and in turn (see `limits/keys.ts`). The job's wait and signals may follow (see `waits.ts`), and
 *   then a tab and the JSON of the text that is saved with the job. Also see `tails.ts`.
 *
 * @module
 */
import { lua } from "../base/lua.ts";

/** Captures the id of a record. */
export const ID_PATTERN = "^%d+|%d+|%d+|.|.|.|([^|]+)|";

/**
 * No pattern may run along a body, a result or a saved text: gopher-lua gives up after a million repetitions.
 * Search for the byte that ends the run instead. Code that runs for each job avoids patterns altogether,
 * because one takes as long there as thirty plain searches.
 */
export const RECORDS = lua`
local function place(number) return string.format('%012.0f', number) end
local function leading_number(text) return tonumber(string.sub(text, 1, (contains(text, '|') or 1) - 1)) end

-- Returns the level of a record, and where its id begins and ends. Returns nil for a malformed one.
local parse
do
-- Nearly all records have one of a few texts between their time and their id, at the same position.
local levels = {}
function parse(record)
  local middle = string.sub(record, 27, 35)
  local level, from = levels[middle], 36
  if not (level and tonumber(string.sub(record, 1, 12))) then
    level, from = string.match(record, '^%d+|%d+|%d+|[01]|([012])|[tbxTX]|()')
    if from == 36 then levels[middle] = level end
  end
  local bar = level and string.find(record, '|', from, true)
  if bar and bar > from then return level, from, bar - 1 end
end
end

local function level_of(record) return (parse(record)) end
local function id_of(record)
  local _, from, to = parse(record)
  return from and string.sub(record, from, to)
end

-- Returns the position behind the headers of a record, which begins at start in the text.
local function headers_end(text, start)
  local line = string.sub(text, start, string.find(text, '\n', start, true) or #text)
  local last = contains(line, '\n') or #line + 1
  return start - 1 + math.min(contains(line, '\r') or last, contains(line, '\t') or last)
end

-- Returns the first line of a dead letter, and its record.
local function split_letter(letter)
  local at = contains(letter, '\n') or 0
  return string.sub(letter, 1, math.max(0, at - 1)), string.sub(letter, at + 1)
end

-- True if the bytes are UTF-8.
local function is_text(bytes)
  -- gopher-lua is too slow for the loop below. But its string.lower replaces each wrong byte by U+FFFD.
  local replacement = string.lower('\255')
  if #replacement == 3 then
    local lowered, own, other = string.lower(bytes), 0, 0
    while own and other do
      own = string.find(bytes, replacement, own + 1, true)
      other = string.find(lowered, replacement, other + 1, true)
    end
    return not other
  end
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
    if (string.byte(bytes, at) or 0) < 128 then at = string.find(bytes, '[\128-\255]', at) end
  end
  return true
end

local escape
do
local escapes
function escape(bytes)
  if not escapes then
    escapes = {}
    for byte = 0, 255 do
      escapes[byte + 1] = (byte > 127 or byte == 37) and string.format('%%%02x', byte) or string.char(byte)
    end
  end
  -- In pieces that fit on the stack of gopher-lua, whose string.gsub is several times slower.
  if #bytes <= 1024 then
    local items = {string.byte(bytes, 1, 1024)}
    for i = 1, #items do items[i] = escapes[items[i] + 1] end
    return table.concat(items, '', 1, #items)
  end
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
  local level, from = parse(record)
  if not level then
    local new = places(state, 1)
    return read(adopt(record, new, id or ('malformed:' .. whole(now()) .. ':' .. whole(new)), true))
  end
  local first = contains(record, '|')
  local second = string.find(record, '|', first + 1, true)
  return tonumber(string.sub(record, 1, first - 1)), string.sub(record, first + 1, second - 1),
    tonumber(string.sub(record, second + 1, from - 8)), string.sub(record, from - 6, from - 6), level,
    string.sub(record, from - 2)
end

-- Returns the id if it is taken while the job waits, the key, and true if a delayed job is in turn.
local function marks(record)
  local _, from, to = parse(record)
  if not from then return end
  local unique = string.sub(record, to + 2, to + 2)
  local at = (unique == ' ' or unique == '~') and to + 3 or to + 2
  local sign = string.sub(record, at, at)
  local bar = (sign == '=' or sign == '>') and string.find(record, '|', at, true) or nil
  return unique == '~' and string.sub(record, from, to), bar and string.sub(record, at + 1, bar - 1), sign == '>'
end

-- Returns where the value of a header begins in a record, with or without its place and time, and the JSON.
local function header_at(record, name)
  local label = '"' .. name .. '":"'
  local from = contains(record, label) and string.match(record, '^[%d|]+[tbx]|()')
  local bar = from and string.find(record, '|', from, true)
  if not bar then return end
  from = string.match(record, '^|[ ~]?(){', bar) or string.match(record, '^|[ ~]?[=>][^|]+|(){', bar)
  if not from then return end
  local headers = string.sub(record, from, headers_end(record, from))
  local _, last = contains(headers, label)
  return last and from + last, headers
end

-- Returns the record of a job with a key, with the sign that says whether it is delayed and in turn.
local function signed(record, sign)
  local _, _, to = parse(record)
  local at = to and string.match(record, '^[ ~]?()[=>]', to + 2)
  return at and string.sub(record, 1, at - 1) .. sign .. string.sub(record, at + 1) or record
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
