/**
 * The beginning of the enqueue script. It adds jobs that are ready, have no key, and have one priority.
 *
 * It runs before the rest of the script is even defined, for the reason in `fast_path.ts`. If Redis refuses a
 * write, or has seen the request before, it takes back the jobs, and the rest of the script begins anew.
 *
 * @module
 */
import { REMEMBER_REQUEST_MS } from "../../kit/remembered.ts";
import { FORMAT, SPREAD_FORMAT } from "../format.ts";
import { INFO } from "./checks.ts";
import { lua } from "./lua.ts";
import { MAX_ITEMS } from "./writes.ts";

export const FAST_ENQUEUE = lua`
do
local call, args, queue = redis.call, ARGV, KEYS[1]
-- The place of the first job. See head.ts and enqueue.ts for the arguments before it.
local first = KEYS[2] and 10 or 8
local level, largest = string.byte(args[first + 1], 5), 0
local checks, has_marks = args[first - 6], false
local is_plain = args[first - 5] == '' and args[first - 1] == '0'
for i = first, #args, 2 do
  local when, record = args[i], args[i + 1]
  is_plain = is_plain and (when == '0' or when == '0u' or string.find(when, '^0u?%[') ~= nil) and
    string.byte(record, 5) == level
  has_marks = has_marks or when ~= '0'
  if #record > largest then largest = #record end
end

if is_plain then
  local try = redis.pcall${INFO}
  local prefix, window = string.sub(queue, 1, -6), args[first - 2]
  local list, request = prefix .. 'ready:' .. string.char(level), prefix .. 'request:' .. args[first - 3]
  local records, ids, texts, names, scored, is_pushed = {}, {}, {}, {}, {}, false
  local is_noted, own_generation, persistence = false, nil, ''
  local function in_parts(send, command, key, items)
    for at = 1, #items, ${MAX_ITEMS} do
      send(command, prefix .. key, unpack(items, at, math.min(at + ${MAX_ITEMS - 1}, #items)))
    end
  end
  -- Returns the digits of the reply, or nil if the queue needs the whole script.
  local is_done, answer = pcall(function()
    local format, generation, counted, known_size, known_window, kept =
      unpack(call('HMGET', queue, 'format', 'generation', 'counted', 'largest', 'window', 'kept'))
    if format ~= '${FORMAT}' and format ~= '${SPREAD_FORMAT}' or not counted then return end
    if not generation or args[1] ~= '' and args[1] ~= generation then return end
    own_generation = generation
    if checks ~= '' then
      local policy = string.find(checks, 'eviction') and string.match(info('memory'), 'maxmemory_policy:(%S+)')
      if policy and policy ~= 'noeviction' then return end
      persistence = info('persistence')
    end
    -- Ids and records of a repeated request cannot be taken back. Other repeats show at the SET below.
    local earlier = has_marks and call('GET', request)
    if earlier then return earlier end
    local clock, count, added, digits = call('TIME'), (#args - first + 1) / 2, 0, {}
    local at = string.format('|%s%03d|', clock[1], math.floor(clock[2] / 1000))
    local number = call('HINCRBY', queue, 'place', count) - count
    if number >= 1e12 then return end
    for n = 1, count do
      local when, record = args[first + 2 * n - 2], args[first + 2 * n - 1]
      local id = string.byte(when, 2) == ${"u".charCodeAt(0)} and string.match(record, '^0|0|.|.|([^|]+)|')
      local is_new = not id or call('SET', prefix .. 'id:' .. id, '1', 'NX')
      digits[n] = is_new and '0' or '1'
      if is_new then
        records[added + 1] = string.format('%012d', number + added) .. at .. record
        added = added + 1
        if id then ids[#ids + 1] = id end
        if #when > 2 then
          for _, item in ipairs(cjson.decode(string.sub(when, id and 3 or 2))) do texts[#texts + 1] = item end
        end
      end
    end
    if ids[1] and window ~= known_window then call('HSET', queue, 'window', window) end
    largest = 12 + #at + largest
    if largest > (tonumber(known_size) or 1) then call('HSET', queue, 'largest', largest) end
    for i = 1, #texts, 2 do
      names[#names + 1] = texts[i]
      scored[i] = 0
      scored[i + 1] = texts[i]
    end
    in_parts(call, 'ZADD', 'records:names', scored)
    in_parts(call, 'HSET', 'records', texts)
    is_pushed = added > 0 and call('RPUSH', list, unpack(records))
    digits = added < count and table.concat(digits, '', 1, count) or ''
    local keep_ms = tonumber(window) > ${REMEMBER_REQUEST_MS} and window or '${REMEMBER_REQUEST_MS}'
    is_noted = call('SET', request, digits, 'PX', keep_ms, 'NX')
    if not is_noted then return end
    -- See forget_done.
    if kept and ids[1] then
      local keys = {}
      for i, id in ipairs(ids) do
        keys[2 * i - 1] = prefix .. 'done:' .. id
        keys[2 * i] = prefix .. 'ended:' .. id
      end
      if call('UNLINK', unpack(keys)) > 0 then try('ZREM', prefix .. 'done', unpack(ids)) end
    end
    return digits
  end)
  if is_done and answer then
    if is_pushed then call('PUBLISH', prefix .. 'wake', '1') end
    return {'ok', own_generation, answer, persistence}
  end
  if is_pushed then call('RPOP', list, #records) end
  for _, id in ipairs(ids) do call('UNLINK', prefix .. 'id:' .. id) end
  if is_noted then call('UNLINK', request) end
  in_parts(try, 'HDEL', 'records', names)
  in_parts(try, 'ZREM', 'records:names', names)
end
end
`;
