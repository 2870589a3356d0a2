import { lua } from "../base/lua.ts";

/** Bytes that are not UTF-8 count this many times, because a script has to escape them. */
const BINARY_WEIGHT = 8;

/** The Lua code that makes jobs ready which come from elsewhere: due ones, and those of other producers. */
export const ARRIVALS = lua`
-- Adds jobs that are due to the end of their levels, or to the lines of their keys.
local function append(records)
  local accepted = {}
  if state.keys then load(state, keys_of(records)) end
  for _, record in ipairs(records) do
    if contains(record, '\r') then record = with_waits(record, {names = ''}) end
    if state.keys then record = ask_turn(state, record) end
    if record then accepted[#accepted + 1] = record end
  end
  to_end(state, accepted)
end

-- Makes delayed jobs due. Other records may take their place.
local function undelay(records, others)
  in_parts(on_commit, 'ZREM', DELAYED, records)
  for _, record in ipairs(records) do untrack(state, record) end
  append(others or records)
end

-- Returns the work of making this record, in bytes of text.
local function weight_of(record)
  local _, from = parse(record)
  return #record * (contains('xX', string.sub(record, from - 2, from - 2)) and ${BINARY_WEIGHT} or 1)
end

-- Turns bodies in the inbox into jobs, at least one. True if some are left.
local function move_inbox(limit, most_bytes)
  local body = call('LINDEX', INBOX, 0)
  if not body then return false end
  local number, records, bytes = places(state, limit), {}, 0
  while body and #records < limit and bytes < most_bytes do
    local record = adopt(body, number, 'inbox:' .. whole(now()) .. ':' .. whole(number), false)
    records[#records + 1] = record
    number = number + 1
    bytes = bytes + weight_of(record)
    body = call('LINDEX', INBOX, #records)
  end
  push(ready(1), records)
  on_commit({'LPOP', INBOX, #records})
  return body and true
end

-- Returns the payload, the id and the time in an envelope of utopia-php/queue, or nil for anything else.
-- The payload keeps its bytes, which cjson would not. The id is nil if no job can have it.
local function open_envelope(element)
  local pid, seconds, start = string.match(string.sub(element, 1, 65536),
    '^{"pid":"([^"]*)","queue":"[^"]*","timestamp":(%d+),"payload":()')
  if not start or string.sub(element, -1) ~= '}' then return end
  local id = #pid <= 200 and not string.find(pid, '[^!-~]') and string.match(pid, '^[^|\\]+$') or nil
  -- A requeued message has one more field. No JSON value ends like it.
  local ending = string.match(string.sub(element, -32), ',"attempts":%d+}$') or '}'
  return string.sub(element, start, -#ending - 1), id, whole(math.min((tonumber(seconds) or now()) * 1000, now()))
end

-- Turns elements of the source into jobs, at least one. True if some are left.
local function move_source(limit)
  if not SOURCE then return false end
  local pop, format = ARGV[2], ARGV[3]
  local most = math.max(1, math.min(limit, math.floor(MAX_MOVED / state.largest)))
  local elements = pop == 'LPOP' and call('LRANGE', SOURCE, 0, most - 1) or call('LRANGE', SOURCE, -most, -1)
  if #elements == 0 then return false end
  local number, records, bytes = places(state, #elements), {}, 0
  for i = 1, #elements do
    local element = elements[pop == 'LPOP' and i or #elements + 1 - i]
    local body, id, at = element, nil, nil
    if format == 'utopia' then body, id, at = open_envelope(element) end
    id = id or 'source:' .. whole(now()) .. ':' .. whole(number)
    records[i] = adopt(body or element, number, id, not body, at)
    number = number + 1
    bytes = bytes + weight_of(records[i])
    if bytes >= MAX_MOVED then break end
  end
  push(ready(1), records)
  on_commit({pop, SOURCE, #records})
  return call('LLEN', SOURCE) > #records
end
`;
