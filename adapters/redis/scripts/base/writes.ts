/**
 * How scripts write. **A script may end after any write, so store a job before anything says that it is stored,
 * and stop saying so before you delete it.**
 *
 * Upstash stops a script after about 250 ms, and Redis may refuse any write: at a quota, without a
 * permission, or on a key of the wrong type. Neither takes earlier writes back. So a script is a series of
 * changes, such as "settle this lease" or "claim", and a change has three phases:
 *
 * 1. It stores jobs in their new places (`store`, `push`, `zadd`). An entry that leads to a job comes first,
 *    and readers skip one that leads nowhere. The change still reads jobs in their old places.
 * 2. `commit` in `script.ts` takes and frees their ids, and remembers the request (`on_stored`).
 * 3. It then deletes the jobs in their old places (`on_commit`, `pop`).
 *
 * Wherever that ends, a job is in one place or in two, and no id is taken without a job. The next script
 * removes the copies that would do harm (`undo_log.ts`), and derives the counters again (`recount.ts`).
 *
 * A refusal can last, and each new try would add copies. So a script that meets one before the third phase
 * undoes its change (`on_undo`). That takes deletes, which a full database allows.
 *
 * `tests/brokers/redis/stopped_scripts.test.ts` stops every script before each of its writes.
 *
 * @module
 */

import { KEY_FULL } from "../../connection/errors.ts";
import { FORGET_OUTLOOK } from "../delivery/survey.ts";
import { lua } from "./lua.ts";
import { UNDO_LOG } from "./undo_log.ts";

/** The most items in one command. The stack of gopher-lua holds 5,120 values. Even, so pairs stay whole. */
export const MAX_ITEMS = 1024;

export const WRITES = lua`
${FORGET_OUTLOOK}
-- An action is a command, or a function that returns an error if it fails.
-- is_logged: true in scripts that may leave no copies, even of plain jobs.
-- refusal: the error that ended the first phase. blocked: an error that forbids all further storing.
-- brings_jobs: true in scripts that a Redis with a full memory should refuse.
-- messages: see messages/send.ts, which also adds the function post_messages.
-- untracking: see ids/ids.ts. full_key: the last key that was refused for its size.
local change = {undos = {}, receipts = {}, untracking = {}, removals = {}, messages = {},
  refusal = false, blocked = false, brings_jobs = false}
local function on_undo(action) change.undos[#change.undos + 1] = action end
local function on_stored(work) change.receipts[#change.receipts + 1] = work end
-- If the action is a function, logged lists the commands with which the next script can do the same.
local function on_commit(action, logged)
  change.removals[#change.removals + 1] = type(action) == 'table' and action or {run = action, logged = logged or {}}
end
-- For a delete in an index. It is left out after a failure, so that a job that stays can still be found.
local function unindex(command)
  command.is_index = true
  on_commit(command)
end

-- Sends a write. Returns the answer, and the error if it is one.
local function write(command)
  local for_index = indexed_keys[command[2]] and not command.keeps_index and index_command(command)
  -- An index may lack a job, which its size shows. So it loses an entry before the job, and gains one after it.
  if for_index and for_index[1] == 'ZREM' then
    if error_in(try(unpack(for_index))) then try('UNLINK', for_index[2]) end
    for_index = nil
  end
  forget_outlook(command[2])
  local answer = try(unpack(command))
  if error_in(answer) and contains(answer.err, 'OOM ') and not change.brings_jobs then
    -- Workers have to empty a full Redis. It lets a script go on that has begun with a harmless write.
    try('PERSIST', LEASES)
    answer = try(unpack(command))
  end
  local refusal = error_in(answer)
  if refusal and contains(refusal, '${KEY_FULL}') then change.full_key = command[2] end
  if for_index and not refusal and error_in(try(unpack(for_index))) then try('UNLINK', for_index[2]) end
  return answer, refusal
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

${UNDO_LOG}
-- Takes pairs of a write and the command that undoes it. Returns the answer to the last write.
local function store(...)
  local commands, answer = {...}, nil
  for i = 2, #commands, 2 do if_stopped(commands[i]) end
  save_logs()
  for i = 1, #commands, 2 do
    answer = must(commands[i])
    on_undo(commands[i + 1])
  end
  return answer
end

-- Returns a command that deletes items at one end of a list. The innermost one shows whether it has run.
local function popping(name, key, count, innermost)
  local start = string.sub(tostring(innermost), 1, 13)
  return {only_if = {{start, 'LINDEX', key, name == 'LPOP' and count - 1 or -count}}, name, key, count}
end

-- Adds records to the end of a list.
local function push(key, items)
  in_parts(function(command) store(command, popping('RPOP', key, #command - 2, command[3])) end, 'RPUSH', key, items)
end

-- Deletes the first records of a list at the commit.
local function pop(key, count, last) on_commit(popping('LPOP', key, count, last)) end

-- Adds members to a sorted set. The items are pairs of a score and a member. Returns how many are new.
local function zadd(key, items)
  local added = {count = 0}
  in_parts(function(command)
    local inverse = {'ZREM', key}
    for i = 4, #command, 2 do inverse[#inverse + 1] = command[i] end
    added.count = added.count + store(command, inverse)
  end, 'ZADD', key, items)
  return added.count
end

-- Sets a new key once the change's jobs are stored.
local function set_for(ms, key, value)
  local command, inverse = {'SET', key, value, 'PX', ms}, {'UNLINK', key}
  if_stopped(inverse)
  on_stored(function()
    must(command)
    on_undo(inverse)
  end)
end

-- Sets a field of a queue's hash that has the same name in its state. The function set may do the writing.
local function set_field(q, name, value, set)
  local hash = q.prefix .. 'queue'
  if set then set(q, name, value) else must({'HSET', hash, name, value}) end
  on_undo(q[name] and {'HSET', hash, name, q[name]} or {'HDEL', hash, name})
  q[name] = value
end

local function mark_runs(q)
  if not q.runs then set_field(q, 'runs', '1') end
end

local function undo()
  void_logs()
  for i = #change.undos, 1, -1 do insist(change.undos[i]) end
  change.undos = {}
  change.receipts = {}
  change.untracking = {}
  change.removals = {}
  change.messages = {}
end
`;
