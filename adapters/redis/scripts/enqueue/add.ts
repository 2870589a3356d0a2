import { TAKEN_HEADER } from "../../../kit/core.ts";
import { MAX_STEP_JOBS } from "../../connection/steps.ts";
import { exposing, lua } from "../base/lua.ts";
import { SENDING } from "../messages/send.ts";

/**
 * The Lua code that adds new jobs to a queue.
 *
 * Each job is a pair: its delay in milliseconds with some marks, and its record without place and time. The
 * first mark is `u` if the id must be unique until the job has ended, `w` if only while it waits, and `l` if
 * the job also replaces the one that waits. Then comes `=` if the job has a key, and `c` if it is a child.
 * `r` is like `u`, and the time of `NewJob.replacesDone` follows it.
 * Last come its `NewJob.records`, if any, as a JSON array of names and texts. See `storage/queue_records.ts`.
 */
const ADDING = lua`
-- Raises q.keys, which says what features the queue's jobs use.
local function mark(q, marked)
  if marked <= (q.keys or '0') then return end
  must({'HSET', q.prefix .. 'queue', 'marked', marked})
  q.keys = marked
end

-- Returns the field in which a job waits for its key, or nil.
local function field_with(q, record)
  local _, key = marks(record)
  if not key then return end
  for field, joined in pairs(q.joined or {}) do
    if joined == record then return field end
  end
  local number = string.match(record, '^%d+')
  return call('ZRANGEBYSCORE', q.prefix .. 'waiting', number, number)[1]
end

local function delete_waiting(q, record)
  tell_family(q, record, 'deleted')
  if call('ZSCORE', q.prefix .. 'delayed', record) then
    on_commit({'ZREM', q.prefix .. 'delayed', record})
    return leave(q, record, 'delayed')
  end
  local field = field_with(q, record)
  if field then return leave_line(q, field, record) end
  if call('ZSCORE', q.prefix .. 'returned', record) then on_commit({'ZREM', q.prefix .. 'returned', record})
  else on_commit({'LREM', q.prefix .. 'ready:' .. level_of(record), -1, record}) end
  leave(q, record, 'ready')
end

-- Deletes the waiting jobs with this id. True if the id is free. flush stores the batch's jobs so far.
local function replace(q, id, key, flush)
  local records = q.taken[id] == false and {} or try('LRANGE', id_key(q, id), 0, -1)
  if records.err or q.taken[id] then return false end
  for _, record in ipairs(q.tracked and q.tracked[id] or {}) do records[#records + 1] = record end
  if #records == 0 then return true end
  for _, record in ipairs(records) do
    if has_other_key(record, key) and not (q.untracked and q.untracked[record]) then return false end
  end
  if q.tracked and q.tracked[id] then flush() end
  for _, record in ipairs(records) do
    if not (q.untracked and q.untracked[record]) then
      delete_waiting(q, record)
      drop_tail(q, record)
    end
  end
  if q.lines and any_has_next(q) then
    flush()
    call_next(q)
  end
  return true
end

-- Like take_id, but a job that is done is no obstacle, and a dead letter always is. Also returns an
-- obstacle that has ended, with its first line.
local function take_done_id(q, id, key, window, done_at)
  local done = call('GET', q.prefix .. 'done:' .. id)
  if done and leading_number(done) > done_at then return false, done end
  local name = id_key(q, id)
  for _, member in ipairs(call('ZRANGEBYLEX', q.prefix .. 'dead:ids', '[' .. id .. '|', '(' .. id .. '}')) do
    local letter = call('HGET', q.prefix .. 'dead', string.sub(member, #id + 2))
    if letter then return false, letter end
  end
  if take_id(q, id, key, window) then return true end
  if q.taken[id] or (tonumber((try('GET', name))) or 1) > 0 or is_held_by_other(q, id, key) then return false end
  q.taken[id] = key or true
  if_stopped({'UNLINK', name})
  on_stored(function()
    must({'SET', name, '1', 'KEEPTTL'})
    on_undo({'DECR', name})
  end)
  if key then store_keys(on_commit, q, id, '|' .. key) else on_commit({'PERSIST', name}) end
  return true
end

-- Finds out with one command that ids have no keys, as is usual.
local function expect_ids(q, ids)
  q.taken = q.taken or {}
  in_parts(function(part)
    local keys = {}
    for i = 3, #part do keys[i - 2] = id_key(q, part[i]) end
    if not keys[2] or call('EXISTS', unpack(keys)) > 0 then return end
    for i = 3, #part do q.taken[part[i]] = q.taken[part[i]] or false end
  end, '', '', ids)
end

-- Marks the queue for these jobs, and reads their ids and the lines of their keys. Returns their parsed marks.
local function expect_jobs(q, jobs, front)
  local parsed, keys, ids = {}, {}, {}
  for i = 1, #jobs, 2 do
    local when = jobs[i]
    if not parsed[when] then
      parsed[when] = {string.match(when, '^(%d+)([urwl]?%d*)(=?)c?$')}
      if contains(when, 'w') or contains(when, 'l') then mark(q, '2') end
      if contains(when, 'c') then mark_related(q) end
    end
    if parsed[when][2] ~= '' then ids[#ids + 1] = id_of(front .. jobs[i + 1]) end
    if parsed[when][3] ~= '' then keys[#keys + 1] = select(2, marks(front .. jobs[i + 1])) end
  end
  expect_ids(q, ids)
  if keys[1] then
    mark(q, '1')
    load(q, keys)
  end
  return parsed
end

-- Cuts the JSON off the jobs' marks. Returns it by the positions of the jobs.
local function cut_texts(jobs)
  local texts = {}
  for i = 1, #jobs, 2 do
    local at = contains(jobs[i], '[')
    if at then
      texts[i] = string.sub(jobs[i], at)
      jobs[i] = string.sub(jobs[i], 1, at - 1)
    end
  end
  return texts
end

-- Stores pairs of a new name and its text.
local function add_texts(q, texts)
  local key, names, scored = q.prefix .. 'records', {}, {}
  for i = 1, #texts, 2 do
    names[#names + 1] = texts[i]
    add_pair(scored, 0, texts[i])
  end
  in_parts(if_stopped, 'HDEL', key, names)
  zadd(key .. ':names', scored)
  in_parts(on_undo, 'HDEL', key, names)
  in_parts(must, 'HSET', key, texts)
end

-- Keeps an undo log if one call brings several jobs, and some have ids. The list has their delays and marks.
-- A lone job would pay too many commands for it, and a call that is not split too much time.
local function guard_ids(list, stride)
  local ids = 0
  for i = 1, #list > stride and #list or 0, stride do
    if list[i] ~= '0' and string.find(list[i], '^%d+[urwl]') then ids = ids + 1 end
  end
  if ids > 0 and ids <= ${3 * MAX_STEP_JOBS} then change.is_logged = true end
end

-- Returns the record of a job with a key, as withoutTakenId changes it.
local function without_taken_id(record, new_id)
  local _, from, to = parse(record)
  local bar, last = string.find(record, '|', to + 2, true), headers_end(record, to)
  local others = bar + 1 < last and string.sub(record, bar + 2, last - 2) .. ',' or ''
  return string.sub(record, 1, from - 1) .. new_id .. '| ' .. string.sub(record, to + 3, bar) .. '{' .. others ..
    '"${TAKEN_HEADER}":' .. cjson.encode(id_of(record)) .. '}' .. string.sub(record, last)
end

-- Returns a digit for each job: 0 if it was added, 1 for a duplicate, 2 if another key holds its id. For
-- may_jump see to_ready. Jobs without a caller have stand_ins: for each, the id to take in that last case.
local function add(q, jobs, window, may_jump, stand_ins)
  local brought, texts = cut_texts(jobs), {}
  if next(brought) then mark_runs(q) end
  local number, at = places(q, #jobs / 2), whole(now())
  local lists, later, digits, chosen, largest = {{}, {}, {}}, {}, {}, {}, 0
  local function flush()
    measure(q, largest)
    for i, list in ipairs(lists) do to_ready(q, i - 1, list, may_jump) end
    zadd(q.prefix .. 'delayed', later)
    lists = {{}, {}, {}}
    later = {}
  end
  local function is_free(id, key, unique)
    if unique == 'u' then return take_id(q, id, key, window) end
    if contains(unique, 'r') then return take_done_id(q, id, key, window, tonumber(string.sub(unique, 2))) end
    if unique == 'l' then return replace(q, id, key, flush) end
    return is_unheld(q, id)
  end
  local function digit_of(record, unique)
    local id, _, key = id_of(record), marks(record)
    local is_new, ended = is_free(id, key, unique)
    if is_new then return '0' end
    if ended and has_other_key(select(2, split_letter(ended)), key) then return '2' end
    return is_held_by_other(q, id, key) and '2' or '1'
  end

  local parsed = expect_jobs(q, jobs, place(0) .. '|' .. at .. '|')
  for i = 1, #jobs, 2 do
    local delay, unique, keyed = unpack(parsed[jobs[i]])
    local record = place(number) .. '|' .. at .. '|' .. jobs[i + 1]
    local digit = unique == '' and '0' or digit_of(record, unique)
    if digit == '2' and stand_ins then
      -- A stored follow-up may have no id to stand in.
      local id = stand_ins[#digits + 1]
      record = without_taken_id(record, id ~= '' and id or 'taken-' .. at .. '-' .. place(number))
      delay = '0'
      brought[i] = nil
      if digit_of(record, 'u') == '0' then digit = '0' end
    end
    digits[#digits + 1] = digit
    if digit == '0' then
      number = number + 1
      if unique ~= '' then chosen[#chosen + 1] = id_of(record) end
      if brought[i] then
        for _, item in ipairs(cjson.decode(brought[i])) do texts[#texts + 1] = item end
      end
      largest = math.max(largest, #record)
      if delay ~= '0' then
        add_pair(later, whole(now() + tonumber(delay)), record)
        track(q, record)
      elseif keyed == '' or ask_turn(q, record) then
        table.insert(lists[tonumber(string.sub(jobs[i + 1], 5, 5)) + 1], record)
        track(q, record, true)
      end
    end
  end
  flush()
  add_texts(q, texts)
  forget_done(q, chosen)
  return join(digits, '')
end
`;

export const ADD = SENDING + exposing(["mark", "guard_ids", "without_taken_id", "add"], ADDING);
