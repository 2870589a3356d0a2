/**
 * How scripts write, so that a refused command loses no job.
 *
 * Redis does not undo a script that fails, and any write may fail: at a quota, without a permission, or on a
 * key of the wrong type. So a script is a series of changes, such as "settle this lease" or "claim". A change
 * has two phases:
 *
 * 1. It stores jobs in their new places (`push`, `zadd`, `must`), and notes how to take that back
 *    (`on_undo`). It only notes what to delete (`on_commit`), so it still reads jobs in their old places.
 * 2. `commit` in `script.ts` deletes them there.
 *
 * A change that fails in the first phase is undone. That takes deletes, which a full database allows. One
 * that fails in the second phase leaves a job in two places, never in none. If a counter cannot be kept
 * right, `distrust` makes the next script count again.
 *
 * @module
 */

import { lua } from "./lua.ts";
import { FORGET_OUTLOOK } from "./survey.ts";

/** The most items in one command. The stack of gopher-lua holds 5,120 values. Even, so pairs stay whole. */
export const MAX_ITEMS = 1024;

export const WRITES = lua`
${FORGET_OUTLOOK}
-- undos and removals hold commands, or functions that return an error if they fail.
-- refusal: the error that ended the first phase. blocked: an error that forbids all further storing.
-- brings_jobs: true in scripts that a Redis with a full memory should refuse.
-- messages: see sending.ts, which also adds the function post_messages.
local change =
  {undos = {}, removals = {}, messages = {}, refusal = false, blocked = false, brings_jobs = false}
local function on_undo(action) change.undos[#change.undos + 1] = action end
local function on_commit(action) change.removals[#change.removals + 1] = action end
-- For a delete in an index. It is left out after a failure, so that a job that stays can still be found.
local function unindex(command)
  command.is_index = true
  on_commit(command)
end

-- Sends a write. Returns the answer, and the error if it is one.
local function write(command)
  local for_index = indexed_keys[command[2]] and not command.keeps_index and index_command(command)
  local answer = try(unpack(command))
  if error_in(answer) and contains(answer.err, 'OOM ') and not change.brings_jobs then
    -- Workers have to empty a full Redis. It lets a script go on that has begun with a harmless write.
    try('PERSIST', LEASES)
    answer = try(unpack(command))
  end
  if for_index and not error_in(answer) and error_in(try(unpack(for_index))) then
    try('UNLINK', for_index[2])
  end
  if not error_in(answer) then forget_outlook(command[2]) end
  return answer, error_in(answer)
end

-- Ends the first phase because of a refused write.
local function fail(refusal)
  change.refusal = refusal
  error(refusal, 0)
end

-- Sends a write without which the change fails. Returns the answer.
local function must(command)
  if change.blocked then fail(change.blocked) end
  local answer, refusal = write(command)
  if refusal then fail(refusal) end
  return answer
end

-- Carries out an action for which it is too late to fail, so a command gets a second try. Returns the error.
local function insist(action)
  if type(action) == 'function' then return action() end
  local _, refusal = write(action)
  if refusal then _, refusal = write(action) end
  return refusal
end

-- Calls send with as many commands as it takes to carry all items.
local function in_parts(send, name, key, items)
  for first = 1, #items, ${MAX_ITEMS} do
    send({name, key, unpack(items, first, math.min(first + ${MAX_ITEMS - 1}, #items))})
  end
end

-- Returns one value for each item, from a command such as HMGET.
local function read_many(name, key, items)
  local values = {}
  in_parts(function(command)
    for _, value in ipairs(call(unpack(command))) do values[#values + 1] = value end
  end, name, key, items)
  return values
end

-- Like table.concat, but in parts, because gopher-lua puts the items and the separators on its stack.
local function join(items, separator)
  local text = ''
  for at = 1, #items, ${MAX_ITEMS} do
    if at > 1 then text = text .. separator end
    text = text .. table.concat(items, separator, at, math.min(at + ${MAX_ITEMS - 1}, #items))
  end
  return text
end

local function add_pair(list, first, second)
  list[#list + 1] = first
  list[#list + 1] = second
end

-- Adds items to the end of a list.
local function push(key, items)
  in_parts(function(command)
    must(command)
    on_undo({'RPOP', key, #command - 2})
  end, 'RPUSH', key, items)
end

-- Adds new members to a sorted set. The items are pairs of a score and a member.
local function zadd(key, items)
  in_parts(function(command)
    must(command)
    local inverse = {'ZREM', key}
    for i = 4, #command, 2 do inverse[#inverse + 1] = command[i] end
    on_undo(inverse)
  end, 'ZADD', key, items)
end

-- Stores a new key that expires.
local function set_for(ms, key, value)
  must({'SET', key, value, 'PX', ms})
  on_undo({'UNLINK', key})
end

-- Sets a field of a queue's hash that has the same name in its state.
local function set_field(q, name, value)
  local hash = q.prefix .. 'queue'
  must({'HSET', hash, name, value})
  on_undo(q[name] and {'HSET', hash, name, q[name]} or {'HDEL', hash, name})
  q[name] = value
end

-- Notes that the counters of a queue may be wrong. It is a delete, so that it works in a full database.
local function distrust(q) insist({'HDEL', q.prefix .. 'queue', 'counted'}) end

local function undo()
  for i = #change.undos, 1, -1 do insist(change.undos[i]) end
  change.undos = {}
  change.removals = {}
  change.messages = {}
end
`;
