import { lua } from "../base/lua.ts";

/** The Lua code that stores ready jobs. */
export const READY = lua`
-- Stores jobs by their places, in front of the lists.
local function to_returned(q, records)
  local items = {}
  for _, record in ipairs(records) do
    add_pair(items, whole(tonumber(level_of(record)) * SPAN + leading_number(record)), record)
  end
  -- Two copies of a job become one here, and each had a turn.
  if zadd(q.prefix .. 'returned', items) < #records and q.keys then distrust(q) end
end

-- Adds jobs to the end of a level. Only workers can shorten a list that has reached Upstash's size limit,
-- so it must not stop them: with may_jump, the jobs then join the returned ones.
local function to_ready(q, level, records, may_jump)
  local key = q.prefix .. 'ready:' .. level
  if not may_jump or change.blocked then return push(key, records) end
  in_parts(function(command)
    local inverse = popping('RPOP', key, #command - 2, command[3])
    if_stopped(inverse)
    save_logs()
    local _, refusal = write(command)
    if not refusal then on_undo(inverse)
    elseif contains(refusal, 'size exceeded') then to_returned(q, {unpack(command, 3)})
    else fail(refusal) end
  end, 'RPUSH', key, records)
end

-- Gives jobs new places, and adds them to the end of their levels.
local function to_end(q, records, may_jump)
  for i, list in ipairs(by_level(renumber(q, records))) do
    to_ready(q, i - 1, list, may_jump)
    for _, record in ipairs(list) do track(q, record, true) end
  end
end
`;
