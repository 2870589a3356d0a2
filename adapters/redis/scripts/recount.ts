/**
 * The Lua code that derives a queue's counters from its jobs: those of leases, of keys, and `held`.
 *
 * It runs while the field `counted` is missing: after a refused write that left a counter wrong (see
 * `writes.ts`), and once for a queue without a format number. In a queue with keys it reads all unfinished
 * jobs outside the lines.
 *
 * @module
 */
import { FORMAT, SPREAD_FORMAT } from "../format.ts";
import { lua } from "./lua.ts";

export const RECOUNT = lua`
-- Creates a queue, unless it exists.
local function create(q, generation)
  if q.generation then return end
  must({'HSET', q.prefix .. 'queue', 'generation', generation, 'format', ${FORMAT}, 'counted', 1})
  q.generation = generation
  q.format = '${FORMAT}'
  q.counted = true
end

-- Returns the keys of the held jobs.
local function recount_leases(q)
  local held, keys = 0, {}
  for _, id in ipairs(call('ZRANGE', q.prefix .. 'leases', 0, -1)) do
    local lease = q.prefix .. 'lease:' .. id
    local list, open = try('LRANGE', lease, 0, -1), 0
    for i = 2, #list do
      if list[i] ~= SETTLED then open = open + 1 end
    end
    for _, key in ipairs(keys_of(list)) do keys[#keys + 1] = key end
    if list[1] and tonumber(list[1]) ~= open then must({'LSET', lease, 0, open}) end
    held = held + open
    for _, job in ipairs(stopping_in(q, id)) do
      if job.key then keys[#keys + 1] = job.key end
      held = held + 1
    end
  end
  if rules_of(q).running then save_held(q, held) end
  return keys
end

-- Calls visit with the key of each job that is up next in a list or a sorted set.
local function each_up_next(q, command, name, visit)
  local from, size = 0, math.max(16, math.floor(16 * MAX_MOVED / q.largest))
  repeat
    local records = call(command, q.prefix .. name, from, from + size - 1)
    for _, record in ipairs(records) do
      local _, key, in_turn = marks(record)
      if key and (in_turn or name ~= 'delayed') then visit(key) end
    end
    from = from + size
  until #records < size
end

-- Returns all keys, and the true counters of each. Deletes the entries of waiting that have no job.
local function count_lines(q, held_keys)
  local keys, lines, is_stored = {}, {}, {}
  local function count(key, turn, up)
    if not lines[key] then
      lines[key] = {turn = 0, up = 0, first = 0, last = 0, gaps = 0}
      keys[#keys + 1] = key
    end
    local line = lines[key]
    line.turn = line.turn + turn
    line.up = line.up + up
    return line
  end
  local function count_up_next(key) count(key, 1, 1) end

  for _, key in ipairs(held_keys) do count(key, 1, 0) end
  for level = 0, 2 do each_up_next(q, 'LRANGE', 'ready:' .. level, count_up_next) end
  each_up_next(q, 'ZRANGE', 'returned', count_up_next)
  each_up_next(q, 'ZRANGE', 'delayed', count_up_next)
  for _, field in ipairs(call('HKEYS', q.prefix .. 'lines')) do
    local key, digits = string.match(field, '^([^|]+)|?(%d*)$')
    local line, number = count(key, 0, 0), tonumber(digits)
    if number then
      local length = length_of(line) + 1
      line.first = length == 1 and number or math.min(line.first, number)
      line.last = math.max(line.last, number + 1)
      line.gaps = line.last - line.first - length
      is_stored[field] = true
    end
  end
  for _, field in ipairs(call('ZRANGE', q.prefix .. 'waiting', 0, -1)) do
    if not is_stored[field] then must({'ZREM', q.prefix .. 'waiting', field}) end
  end
  return keys, lines
end

-- Touches only the lines that are wrong or whose next job was not called, because there may be very many.
local function recount_lines(q, held_keys)
  local keys, lines = count_lines(q, held_keys)
  local wrong = {}
  for i, stored in ipairs(read_many('HMGET', q.prefix .. 'lines', keys)) do
    local line = lines[keys[i]]
    if text_of(line) ~= stored or has_next(q, line) then wrong[#wrong + 1] = keys[i] end
  end
  load(q, wrong)
  for _, key in ipairs(wrong) do
    local line = line_of(q, key)
    for name, value in pairs(lines[key]) do line[name] = value end
  end
end

-- Counts again if that is needed, and then returns true. Call it before changing the queue.
local function recount(q)
  local is_current = q.format == '${FORMAT}' or q.format == '${SPREAD_FORMAT}'
  if q.counted and is_current or not q.generation then return false end
  local command = {'HSET', q.prefix .. 'queue', 'format', is_current and q.format or ${FORMAT}, 'counted', 1}
  -- See survey.ts.
  if not is_current then add_pair(command, 'upgraded', 1) end
  local _, refusal = write(command)
  if q.counted then return false end
  if refusal then
    -- The database is still full. With wrong counters, only deleting is safe.
    change.blocked = refusal
    return false
  end
  q.counted = true
  on_undo(function() distrust(q) end)
  local held_keys = recount_leases(q)
  if q.keys then recount_lines(q, held_keys) end
  return true
end
`;
