import { exposing, lua } from "./lua.ts";
import { SENDING } from "./sending.ts";

/**
 * The Lua code that adds new jobs to a queue.
 *
 * Each job is a pair: its delay in milliseconds with some marks, and its record without place and time. The
 * first mark is `u` if the id must be unique until the job has ended, `w` if only while it waits, and `l` if
 * the job also replaces the one that waits. Then comes `=` if the job has a key, and `c` if it is a child.
 * `r` is like `u`, and the time of `NewJob.replacesDone` follows it.
 * Last come its `NewJob.records`, if any, as a JSON array of names and texts. See `queue_records.ts`.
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

-- Deletes the waiting jobs with this id, after flush has stored those of this batch. True if the id is free.
local function replace(q, id, flush)
  local records = try('LRANGE', id_key(q, id), 0, -1)
  if #records == 0 then return not records.err end
  flush()
  for _, record in ipairs(records) do
    if not (q.untracked and q.untracked[record]) then
      delete_waiting(q, record)
      drop_tail(q, record)
    end
  end
  call_next(q)
  return true
end

-- Like take_id, but a job that is done is no obstacle, and a dead letter always is.
local function take_done_id(q, id, window, done_at)
  local done = call('GET', q.prefix .. 'done:' .. id)
  if done and leading_number(done) > done_at then return false end
  local key = id_key(q, id)
  for _, member in ipairs(call('ZRANGEBYLEX', q.prefix .. 'dead:ids', '[' .. id .. '|', '(' .. id .. '}')) do
    if call('HGET', q.prefix .. 'dead', string.sub(member, #id + 2)) then return false end
  end
  if take_id(q, id, window) then return true end
  if (tonumber((try('GET', key))) or 1) > 0 then return false end
  must({'SET', key, '1', 'KEEPTTL'})
  on_undo({'DECR', key})
  on_commit({'PERSIST', key})
  return true
end

-- Marks the queue for these jobs, and reads the lines of their keys.
local function expect_jobs(q, jobs)
  local keys = {}
  for i = 1, #jobs, 2 do
    if string.find(jobs[i], '[wl]') then mark(q, '2') end
    if contains(jobs[i], 'c') then mark_related(q) end
    if contains(jobs[i], '=') then
      keys[#keys + 1] = string.match(jobs[i + 1], '^0|0|.|.|[^|]+|[ ~]?=([^|]+)|')
    end
  end
  if #keys == 0 then return end
  mark(q, '1')
  load(q, keys)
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
  zadd(key .. ':names', scored)
  in_parts(on_undo, 'HDEL', key, names)
  in_parts(must, 'HSET', key, texts)
end

-- Returns a digit for each job, 1 for a duplicate. For may_jump see to_ready.
local function add(q, jobs, window, may_jump)
  local number, at = places(q, #jobs / 2), whole(now())
  local lists, later, digits, chosen, largest = {{}, {}, {}}, {}, {}, {}, 0
  local function flush()
    for i, list in ipairs(lists) do to_ready(q, i - 1, list, may_jump) end
    zadd(q.prefix .. 'delayed', later)
    lists = {{}, {}, {}}
    later = {}
  end
  local function is_free(id, unique)
    if unique == 'u' then return take_id(q, id, window) end
    if contains(unique, 'r') then return take_done_id(q, id, window, tonumber(string.sub(unique, 2))) end
    if unique == 'l' then return replace(q, id, flush) end
    return call('EXISTS', id_key(q, id)) == 0
  end

  local brought, texts = cut_texts(jobs), {}
  expect_jobs(q, jobs)
  for i = 1, #jobs, 2 do
    local delay, unique, keyed = string.match(jobs[i], '^(%d+)([urwl]?%d*)(=?)c?$')
    local record = place(number) .. '|' .. at .. '|' .. jobs[i + 1]
    local is_new = unique == '' or is_free(id_of(record), unique)
    digits[#digits + 1] = is_new and '0' or '1'
    if is_new then
      number = number + 1
      if unique ~= '' then chosen[#chosen + 1] = id_of(record) end
      if brought[i] then
        for _, item in ipairs(cjson.decode(brought[i])) do texts[#texts + 1] = item end
      end
      largest = math.max(largest, #record)
      if delay ~= '0' then
        add_pair(later, whole(now() + tonumber(delay)), record)
        track(q, record)
      elseif keyed == '' or admit(q, record) then
        table.insert(lists[tonumber(string.sub(jobs[i + 1], 5, 5)) + 1], record)
        track(q, record)
      end
    end
  end
  flush()
  add_texts(q, texts)
  measure(q, largest)
  forget_done(q, chosen)
  return join(digits, '')
end
`;

export const ADD = SENDING + exposing(["mark", "add"], ADDING);
