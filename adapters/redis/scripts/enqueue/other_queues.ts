import { NEWER_FORMAT } from "../../format/version.ts";
import { lua } from "../base/lua.ts";
import { POSTING } from "../messages/send.ts";

/** The Lua code that adds jobs and messages to any queue of the broker. Needs `ADD`. */
export const OTHER_QUEUES = lua`
local prefixes = {}
local function prefix_of(name)
  prefixes[name] = prefixes[name] or (string.gsub(PREFIX, '[^{]+:$', name .. '}:'))
  return prefixes[name]
end

-- Returns an error that would keep jobs out of another queue however often the ack is sent.
local function lasting_error(q)
  local _, refusal = write({'HINCRBY', q.prefix .. 'queue', 'place', 0})
  if refusal and is_denied(refusal) then return refusal end
  local function probe(command, name) return error_in(try(command, q.prefix .. name)) end
  return probe('ZCARD', 'delayed') or probe('LLEN', 'ready:0') or probe('LLEN', 'ready:1') or
    probe('LLEN', 'ready:2') or q.keys and (probe('ZCARD', 'waiting') or probe('HLEN', 'lines'))
end

-- Returns the state of a queue, or nil and the error if this script cannot change it.
local function reach(name)
  local prefix = prefix_of(name)
  for _, q in ipairs(queues) do
    if q.prefix == prefix then return q end
  end
  local q, refusal = read_state(prefix)
  -- This worker stops, and leaves the job to a newer one.
  if refusal and contains(refusal, '${NEWER_FORMAT}') then error(refusal, 0) end
  refusal = refusal or lasting_error(q)
  if refusal then return nil, refusal end
  queues[#queues + 1] = q
  if recount(q) then call_next(q) end
  return q
end

-- Does what add does, and wakes the queue's workers.
local function add_to(q, jobs, window, stand_ins)
  create(q)
  local digits = add(q, jobs, window, true, stand_ins)
  if q == state then
    state.news = true
  else
    call_next(q)
    try('PUBLISH', q.prefix .. 'wake', '1')
  end
  return digits
end
${POSTING}`;
