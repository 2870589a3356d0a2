/**
 * The beginning of the enqueue script. It adds jobs that are ready, have no key, and have one priority.
 *
 * It runs before the rest of the script is even defined, for the reason in `fast_path.ts`. If Redis refuses a
 * write, or has seen the request or an id before, it takes back the jobs, and the rest of the script begins
 * anew.
 *
 * @module
 */
import { REMEMBER_REQUEST_MS } from "../../../kit/remembered.ts";
import { FORMAT } from "../../format/version.ts";
import { INFO } from "../admin/checks.ts";
import { lua } from "../base/lua.ts";
import { MAX_ITEMS } from "../base/writes.ts";

export const FAST_ENQUEUE = lua`
do
local call, args, queue = redis.call, ARGV, KEYS[1]
-- The place of the first job. See base/head.ts and enqueue.ts for the arguments before it.
local first = KEYS[2] and 10 or 8
local level, largest = string.byte(args[first + 1], 5), 0
local checks, has_marks = args[first - 6], false
local is_plain = args[first - 5] == '' and args[first - 1] == '0'
for i = first, #args, 2 do
  local when, record = args[i], args[i + 1]
  is_plain = is_plain and (when == '0' or when == '0u' or string.sub(when, 1, 2) == '0[' or
    string.sub(when, 1, 3) == '0u[') and
    string.byte(record, 5) == level
  has_marks = has_marks or when ~= '0'
  if #record > largest then largest = #record end
end

if is_plain then
  local try = redis.pcall${INFO}
  local prefix, window = string.sub(queue, 1, -6), args[first - 2]
  local list, request = prefix .. 'ready:' .. string.char(level), prefix .. 'request:' .. args[first - 3]
  -- writes are sent in order, and undos has the inverse of each. done counts those that were sent.
  local writes, undos, progress = {}, {}, {done = 0}
  local function plan(command, inverse)
    writes[#writes + 1] = command
    undos[#writes] = {inverse}
  end
  -- Returns the reply, or nil if the queue needs the whole script.
  local is_done, reply = pcall(function()
    local format, generation, counted, known_size, known_window, kept, log, counter, runs, related, grouped =
      unpack(call('HMGET', queue, 'format', 'generation', 'counted', 'largest', 'window', 'kept', 'note', 'place',
        'runs', 'related', 'grouped'))
    if format ~= '${FORMAT}' or not counted or log and log ~= '' then return end
    if not generation or args[1] ~= '' and args[1] ~= generation then return end
    local persistence, number = '', tonumber(counter or 0)
    if checks ~= '' then
      local policy = string.find(checks, 'eviction') and string.match(info('memory'), 'maxmemory_policy:(%S+)')
      if policy and policy ~= 'noeviction' then return end
      persistence = info('persistence')
    end
    if not number or number < 0 or number % 1 > 0 or number >= 1e12 then return end
    local ids, id_keys, texts = {}, {}, {}
    for i = first, has_marks and #args or 0, 2 do
      local when, record = args[i], args[i + 1]
      local id = string.byte(when, 2) == ${"u".charCodeAt(0)} and string.sub(record, 9, string.find(record, '|', 9, true) - 1)
      if id then
        if ids[id] then return end
        ids[id] = true
        ids[#ids + 1] = id
        id_keys[#ids] = prefix .. 'id:' .. id
      end
      if #when > 2 then
        for _, item in ipairs(cjson.decode(string.sub(when, id and 3 or 2))) do texts[#texts + 1] = item end
      end
    end
    -- Ids and records of a repeated request cannot be taken back. Other repeats show at its SET.
    if has_marks and call('EXISTS', request, unpack(id_keys)) > 0 then return end

    for from = 1, #texts, ${MAX_ITEMS} do
      local last, names, scored = math.min(from + ${MAX_ITEMS - 1}, #texts), {}, {}
      for i = from, last, 2 do
        names[#names + 1] = texts[i]
        scored[#scored + 1] = 0
        scored[#scored + 1] = texts[i]
      end
      plan({'ZADD', prefix .. 'records:names', unpack(scored)}, {'ZREM', prefix .. 'records:names', unpack(names)})
      plan({'HSET', prefix .. 'records', unpack(texts, from, last)}, {'HDEL', prefix .. 'records', unpack(names)})
    end
    local clock, count, pushing = call('TIME'), (#args - first + 1) / 2, {'RPUSH', list}
    local at = string.format('|%s%03d|', clock[1], math.floor(clock[2] / 1000))
    for n = 1, count do pushing[n + 2] = string.format('%012d', number + n - 1) .. at .. args[first + 2 * n - 1] end
    plan(pushing, {'RPOP', list, count})
    undos[#undos][2] = {string.sub(pushing[3], 1, 13), 'LINDEX', list, -count}
    local taking = {ids[2] and 'MSET' or 'SET'}
    for i, key in ipairs(id_keys) do
      taking[2 * i] = key
      taking[2 * i + 1] = '1'
    end
    if ids[1] then plan(taking, {'UNLINK', unpack(id_keys)}) end
    local keep_ms = tonumber(window) > ${REMEMBER_REQUEST_MS} and window or '${REMEMBER_REQUEST_MS}'
    plan({'SET', request, '', 'PX', keep_ms, 'NX'}, {'UNLINK', request})

    local fields = {'place', string.format('%d', number + count),
      'largest', math.max(12 + #at + largest, tonumber(known_size) or 1)}
    if ids[1] and window ~= known_window then fields = {'window', window, unpack(fields)} end
    if texts[1] then fields = {'runs', 1, unpack(fields)} end
    -- See base/undo_log.ts and guard_ids.
    local needs_log = ids[1] and count > 1 or texts[1] or runs or related or grouped
    if needs_log then fields = {'note', '+1||', 'note:1', cjson.encode(undos), unpack(fields)} end
    call('HSET', queue, unpack(fields))
    progress.closing = needs_log and {'HSET', queue, 'note', '', 'note:1', ''}
    for i, command in ipairs(writes) do
      if not call(unpack(command)) then return end
      progress.done = i
    end
    -- See forget_done.
    if kept and ids[1] then
      local keys = {}
      for i, id in ipairs(ids) do
        keys[2 * i - 1] = prefix .. 'done:' .. id
        keys[2 * i] = prefix .. 'ended:' .. id
      end
      if call('UNLINK', unpack(keys)) > 0 then try('ZREM', prefix .. 'done', unpack(ids)) end
    end
    if needs_log then call(unpack(progress.closing)) end
    return {'ok', generation, '', persistence}
  end)
  if is_done and reply then
    call('PUBLISH', prefix .. 'wake', '1')
    return reply
  end
  for i = progress.done, 1, -1 do call(unpack(undos[i][1])) end
  if progress.closing then try(unpack(progress.closing)) end
end
end
`;
