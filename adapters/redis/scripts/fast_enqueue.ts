/**
 * The beginning of the enqueue script. It adds jobs that are ready, have no key, and have one priority.
 *
 * It runs before the script's functions are defined, for the reason in `fast_path.ts`. If Redis refuses a write,
 * it takes back the others, and the rest of the script begins again.
 *
 * @module
 */
import { REMEMBER_REQUEST_MS } from "../../kit/remembered.ts";
import { FORMAT } from "../format.ts";
import { lua } from "./lua.ts";

export const FAST_ENQUEUE = lua`
local checks, check_name, founding, request, window, parts =
  arg(), arg(), arg(), arg(), arg(), tonumber(arg())
local request_key = PREFIX .. 'request:' .. request
local remember_ms = whole(math.max(tonumber(window), ${REMEMBER_REQUEST_MS}))
-- The reply to an earlier copy of this request, false if there was none, or nil if that is not known yet.
local answer

if checks == '' and parts == 0 and state.counted and state.format == '${FORMAT}' then
  local level, at = string.sub(ARGV[cursor + 2], 5, 5), '|' .. whole(now) .. '|'
  local is_plain, largest = true, 0
  for i = cursor + 1, #ARGV, 2 do
    is_plain = is_plain and (ARGV[i] == '0' or ARGV[i] == '0u' and window == state.window)
      and string.sub(ARGV[i + 1], 5, 5) == level
    largest = math.max(largest, #ARGV[i + 1])
  end
  local records, taken, pushed = {}, {}, nil
  local function add()
    answer = call('GET', request_key)
    if answer then return end
    local count, digits, ids = (#ARGV - cursor) / 2, {}, {}
    local number = call('HINCRBY', QUEUE, 'place', count) - count
    for i = cursor + 1, #ARGV, 2 do
      local id = ARGV[i] == '0u' and string.match(ARGV[i + 1], '^0|0|.|.|([^|]+)|')
      local is_new = not id or call('SET', PREFIX .. 'id:' .. id, '1', 'NX')
      digits[#digits + 1] = is_new and '0' or '1'
      if is_new then records[#records + 1] = string.format('%012d', number + #records) .. at .. ARGV[i + 1] end
      if is_new and id then
        ids[#ids + 1] = id
        taken[#ids] = PREFIX .. 'id:' .. id
      end
    end
    pushed = #records > 0 and call('RPUSH', ready(level), unpack(records))
    if state.kept and #ids > 0 then
      local done = {}
      for i, id in ipairs(ids) do
        done[2 * i - 1] = PREFIX .. 'done:' .. id
        done[2 * i] = PREFIX .. 'ended:' .. id
      end
      if call('UNLINK', unpack(done)) > 0 then try('ZREM', DONE, unpack(ids)) end
    end
    digits = #records < count and table.concat(digits) or ''
    call('SET', request_key, digits, 'PX', remember_ms)
    return digits
  end
  if is_plain and 12 + #at + largest <= state.largest then
    local is_done, digits = pcall(add)
    if is_done and digits then
      if pushed then call('PUBLISH', PREFIX .. 'wake', '1') end
      return {'ok', state.generation, digits, '', {}}
    end
    if pushed then call('RPOP', ready(level), #records) end
    if taken[1] then call('UNLINK', unpack(taken)) end
  end
end
`;
