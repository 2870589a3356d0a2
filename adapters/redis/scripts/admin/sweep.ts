import { lua } from "../base/lua.ts";

/** The usual length of a child's name in its parent's record. */
const CHILD_BYTES = 40;

/**
 * The Lua code that takes jobs out of the queue for good, for a clear or a move. Needs `ENDED`.
 *
 * Each function gets a `sweep`: how many more `jobs` and `bytes` it may take, and the list `taken`. That gets
 * a time and a record for each job, as `move.ts` describes. A change may sweep each place only once.
 * The sweep may have a function `spares`, which returns true for a record that stays. For a delayed job, that
 * function also gets the due time.
 */
export const SWEEP = lua`
local function has_room(sweep) return sweep.jobs > 0 and sweep.bytes > 0 end

local function note_taken(sweep, time, record)
  add_pair(sweep.taken, time, record)
  -- Each child may get a message. Four of them take about as long as a job.
  local children = state.related and contains(record, '\r') and #split_waits(record).children or 0
  sweep.jobs = sweep.jobs - 1 - math.floor(children / (4 * ${CHILD_BYTES}))
  sweep.bytes = sweep.bytes - whole_size(record)
end

-- Takes the first jobs of one place. fetch(from, count) returns records, and perhaps their fields and times.
-- remove(records, fields) notes their removal. A list ends at a job that is spared.
local function sweep_place(sweep, where, fetch, remove, is_list)
  local records, fields, spared = {}, {}, 0
  while has_room(sweep) do
    local count = math.min(sweep.jobs, math.ceil(sweep.bytes / state.largest))
    local some, their_fields, times = fetch(#records + spared, count)
    for i, record in ipairs(some) do
      if not has_room(sweep) then break end
      if sweep.spares and sweep.spares(record, where == 'delayed' and tonumber(times[i])) then
        spared = spared + 1
        if is_list then break end
      else
        records[#records + 1] = record
        if their_fields then fields[#records] = their_fields[i] end
        if record ~= SETTLED then note_taken(sweep, times and times[i] or '', record) end
      end
    end
    if #some < count or is_list and spared > 0 then break end
  end
  if #records == 0 then return end
  if state.keys and where ~= 'dead' then load(state, keys_of(records)) end
  remove(records, fields)
  for _, record in ipairs(records) do
    drop_tail(state, record)
    free_id(record, where == 'dead')
    if where == 'ready' or where == 'delayed' then leave(state, record, where) end
  end
end

local function sweep_scores(sweep, key, min, max)
  sweep_place(sweep, key == DELAYED and 'delayed' or 'ready', function(from, count)
    -- An offset takes time for each job that it skips, but a rank does not.
    local rank = from > 0 and call('ZCARD', key) - call('ZCOUNT', key, min, '+inf') + from
    local items = rank
      and call('ZRANGE', key, rank, math.min(rank + count, call('ZCOUNT', key, '-inf', max)) - 1, 'WITHSCORES')
      or call('ZRANGEBYSCORE', key, min, max, 'WITHSCORES', 'LIMIT', 0, count)
    local records, times = {}, {}
    for i = 1, #items / 2 do
      records[i] = items[2 * i - 1]
      times[i] = items[2 * i]
    end
    return records, nil, key == DELAYED and times
  end, function(records) in_parts(on_commit, 'ZREM', key, records) end)
end

-- Takes the jobs that are ready or due, in the order in which they would run.
local function sweep_ready(sweep)
  for level = 0, 2 do
    local key = ready(level)
    sweep_scores(sweep, RETURNED, scores_of(level))
    sweep_place(sweep, 'ready', function(from, count) return call('LRANGE', key, from, from + count - 1) end,
      function(records) pop(key, #records, records[#records]) end, true)
  end
  sweep_scores(sweep, DELAYED, '-inf', whole(now()))
end

local function sweep_waiting(sweep)
  if not state.keys then return end
  sweep_place(sweep, 'waiting', function(from, count) return in_line(state, from, from + count - 1) end,
    function(records, fields)
      for i, field in ipairs(fields) do leave_line(state, field, records[i]) end
    end)
end

local function sweep_delayed(sweep, max) sweep_scores(sweep, DELAYED, '(' .. whole(now()), max or '+inf') end

local function sweep_dead(sweep)
  sweep_place(sweep, 'dead', function(from, count)
    local fields, records, times = call('ZRANGE', DEAD_ORDER, from, from + count - 1), {}, {}
    for i, letter in ipairs(read_many('HMGET', DEAD, fields)) do
      local line, record = split_letter(letter or SETTLED)
      times[i] = line
      records[i] = record
    end
    return records, fields, times
  end, function(records, fields) remove_dead(fields, records) end)
end
`;
