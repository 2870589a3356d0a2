/**
 * The undo log from which the next script cleans up after a stopped one. Read `writes.ts` first.
 *
 * The order of writes loses no job, but can leave a counter wrong, or a job in two places. That only repeats
 * a plain job, so queues of plain jobs need no log. Other scripts set the queue's field `note` before they
 * move a job, and empty it at their end. A script that finds a log knows that its writer was stopped, and
 * recounts.
 *
 * The copy of a run would miss its signals, and that of a group's member would count twice. In their queues
 * the log also lists commands. Until the commit they undo the change, and afterwards they complete it.
 * The same holds for a call that adds several jobs with ids, and for the outbox.
 *
 * - `note` is `+PARTS|CHANGE|OWNER`. The fields `note:1` to `note:PARTS` have the commands, last one first.
 *   A command may have a condition: an answer, or its beginning, and the read that must return it.
 * - Each queue has a log for its own keys. A change of several queues has a name, and commits in its owner,
 *   the script's queue. The others undo it only while the owner's log has that name. With the commit,
 *   the owner's field `rest:PREFIX` gets the name and the commands that complete the change in another queue.
 * - A stored `note` may lack the `+`. Scripts of the previous release would skip the commands, and fail at
 *   that sign instead. So they leave the queue alone until one of these scripts has cleaned up.
 *
 * @module
 */
import { exposing, lua } from "./lua.ts";

/** A log reserves so many places ahead, which saves the script's later changes a command each. */
const SPARE_PLACES = 10_000;

/** The part of `read_state` that follows an undo log. Running it again, or only its start, does no harm. */
export const CLEAN_UP = lua`
local hash = prefix .. 'queue'
local parts, name, from = string.match(log, '(%d+)(|[^|]*|)()')
local owner = string.sub(log, from)
local is_valid, rest = true, nil
if owner ~= '' and not contains(tostring((try('HGET', owner, 'note'))), name) then
  rest = tostring((try('HGET', owner, 'rest:' .. prefix)))
  parts = string.sub(rest, 1, #name) == name and 1 or 0
end
for part = tonumber(parts), 1, -1 do
  local entries = cjson.decode(rest and string.sub(rest, #name + 1) or call('HGET', hash, 'note:' .. part))
  for i = #entries, 1, -1 do
    local command, conditions = entries[i][1], entries[i]
    local holds = is_valid
    for at = 2, #conditions do
      local answer, expected = try(unpack(conditions[at], 2)), conditions[at][1]
      if answer ~= expected and (type(answer) ~= 'string' or string.sub(answer, 1, #expected) ~= expected) then
        holds = false
      end
    end
    if type(command) == 'string' then
      read_state(command)
    elseif holds then
      if indexed_keys[command[2]] then try('UNLINK', command[2] .. ':ids') end
      if error_in(try(unpack(command))) then is_valid = false end
    end
  end
end
try('UNLINK', prefix .. 'outlook')
try('HDEL', hash, 'note', 'counted', 'walk')
`;

const WRITING = lua`
local by_queue, current = {}, {commands = {}, serial = 0}

-- Returns what this script has logged in a queue. An undo does not take that back, so it is no part of q.
-- entries are not stored yet. text is the stored field. last has the fields to set at the script's end.
local function log_of(q)
  by_queue[q] = by_queue[q] or {entries = {}, parts = 0, last = {}, place = q.place, reserved = q.place}
  return by_queue[q]
end

local function lists_commands()
  for _, q in ipairs(queues) do
    if q.runs or q.related or q.grouped then return true end
  end
  return change.is_logged
end

local function has_counters(q) return q.keys or q.rules and contains(q.rules, '"running"') end

-- Makes the next script count again. It is a delete, so that it works in a full database.
local function distrust(q)
  log_of(q).is_distrusted = true
  return insist({'HDEL', q.prefix .. 'queue', 'counted', 'walk'})
end

-- Sets a field of the queue's hash with the script's last command.
local function set_last(q, name, value) log_of(q).last[name] = value end

-- Sets one field of the queue's hash with the log that lists the change's removals.
local function set_with_log(q, name, value) log_of(q).field = {name, value} end

-- Reserves places in a queue, and returns the first. Where a log follows, that one stores the counter.
local function places(q, count)
  if change.blocked then fail(change.blocked) end
  local log = log_of(q)
  if has_counters(q) or lists_commands() or log.last.place then
    log.place = log.place + count
    log.last.place = whole(log.place)
  else
    log.place = must({'HINCRBY', q.prefix .. 'queue', 'place', count})
    log.reserved = log.place
  end
  return log.place - count
end

-- Adds a command to the next log. Its field only_if may list conditions. With is_shared, it joins the log of
-- the script's queue, whichever queue has its key.
local function if_stopped(command) current.commands[#current.commands + 1] = command end

local function add_entry(command)
  local q = state
  for _, other in ipairs(command.is_shared and {} or queues) do
    if string.sub(command[2], 1, #other.prefix) == other.prefix then q = other end
  end
  local log = log_of(q)
  if q ~= state and not (log.owner or current.is_committed) then
    current.name = whole(now()) .. ':' .. current.serial
    log.owner = QUEUE
    table.insert(log_of(state).entries, {q.prefix})
  end
  table.insert(log.entries, {{unpack(command)}, unpack(command.only_if or {})})
end

local function drop_log(q)
  log_of(q).is_distrusted = true
  return insist({'HDEL', q.prefix .. 'queue', 'note', 'counted', 'walk'})
end

-- With the name of a change, this write commits it in all queues.
local function save_log(q, name)
  local log = log_of(q)
  local field = current.is_committed and log.field
  local is_needed = field or log.place > log.reserved
  if not (log.entries[1] or log.text or is_needed or has_counters(q)) then return end
  local command, parts = {'HSET', q.prefix .. 'queue'}, log.parts + (log.entries[1] and 1 or 0)
  local text = '+' .. parts .. '|' .. (parts > 0 and current.name or '') .. '|' .. (log.owner or '')
  if text == log.text and not (log.entries[1] or is_needed) then return end
  add_pair(command, 'note', text)
  add_pair(command, 'place', whole(log.place + ${SPARE_PLACES}))
  if log.entries[1] then add_pair(command, 'note:' .. parts, cjson.encode(log.entries)) end
  if field then
    add_pair(command, unpack(field))
    log.field = nil
  end
  for _, other in ipairs(name and queues or {}) do
    if other ~= q and log_of(other).entries[1] then
      add_pair(command, 'rest:' .. other.prefix, '|' .. name .. '|' .. cjson.encode(log_of(other).entries))
      log.last['rest:' .. other.prefix] = ''
    end
  end
  log.entries = {}
  local refusal = insist(command)
  if refusal then
    -- Jobs can be acked and deleted in a full database, without a log.
    log.parts = 0
    if is_needed or change.brings_jobs or drop_log(q) then fail(refusal) end
    return
  end
  log.text = text
  log.parts = parts
  log.reserved = log.place + ${SPARE_PLACES}
  log.last.place = whole(log.place)
  log.last.note = ''
  if parts > 0 then log.last['note:' .. parts] = '' end
end

-- Call before a write that stores or deletes a job. It costs a command only if a log has changed.
local function save_logs(committed_name)
  if lists_commands() then
    for _, command in ipairs(current.commands) do add_entry(command) end
    current.commands = {}
  end
  save_log(state, committed_name)
  for _, q in ipairs(queues) do
    if q ~= state then save_log(q) end
  end
end

-- Lets the next logs begin without commands.
local function reset_logs(is_committed)
  current.commands = {}
  current.serial = current.serial + 1
  current.name = nil
  current.is_committed = is_committed
  for _, log in pairs(by_queue) do
    log.entries = {}
    log.parts = 0
    log.owner = nil
  end
end

-- Replaces the commands that undo the change by those that complete it.
local function log_removals()
  local name = current.name
  reset_logs(true)
  -- One removal needs no help, unless something was stored for it.
  local count = lists_commands() and (log_of(state).text or change.removals[2]) and #change.removals or 0
  for i = count, 1, -1 do
    local commands = change.removals[i].logged or {change.removals[i]}
    for at = #commands, 1, -1 do
      -- A pop without a condition is not logged, because running it twice would lose jobs.
      if commands[at].only_if or not contains(commands[at][1], 'POP') then if_stopped(commands[at]) end
    end
  end
  for _, command in ipairs(count > 0 and change.untracking or {}) do if_stopped(command) end
  save_logs(name)
end

-- Call before a change is undone, so that nobody completes it.
local function void_logs()
  reset_logs()
  for q, log in pairs(by_queue) do
    log.field = nil
    log.place = math.min(log.place, log.reserved)
    log.last.place = log.text and whole(log.place)
    if log.text and log.text ~= '+0||' then
      log.text = '+0||'
      if insist({'HSET', q.prefix .. 'queue', 'note', log.text}) then drop_log(q) end
    end
  end
end

-- Sends the script's last commands. Returns an error if a log stays that may undo its work.
local function close_logs()
  local failure
  for _, q in ipairs(queues) do
    local log, command = log_of(q), {'HSET', q.prefix .. 'queue'}
    for name, value in pairs(log.last) do
      if not (log.is_distrusted and (name == 'counted' or name == 'walk')) then add_pair(command, name, value) end
    end
    if command[3] and insist(command) and (log.text or log.last.held) then failure = drop_log(q) or failure end
  end
  return failure
end
`;

export const UNDO_LOG = exposing(
  [
    "distrust",
    "set_last",
    "set_with_log",
    "places",
    "if_stopped",
    "save_logs",
    "reset_logs",
    "log_removals",
    "void_logs",
    "close_logs",
  ],
  WRITING,
);
