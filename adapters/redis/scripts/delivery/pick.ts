import { MOST_PASSED_OVER } from "../../../kit/levels.ts";
import { lua } from "../base/lua.ts";

/**
 * The part of the exchange script that chooses the jobs of a claim. They stay where they are until the
 * commit, so the claim's `batch` counts how many it has taken from the head of each origin. Origins 1 to 3
 * are the lists of the levels, and 4 to 6 their returned jobs.
 */
export const PICK = lua`
-- Returns how many jobs to take from each level. Counts over all claims how often a level is passed over.
local function plan(max, waiting)
  local give, normal, low = {0, 0, 0}, state.normal_passed, state.low_passed
  for _ = 1, math.min(max, waiting[1] + waiting[2] + waiting[3]) do
    local has_normal, has_low = waiting[2] > 0, waiting[3] > 0
    local level = 3
    if has_normal and normal >= ${MOST_PASSED_OVER} then level = 2
    elseif has_low and low >= ${MOST_PASSED_OVER} then level = 3
    elseif waiting[1] > 0 then level = 1
    elseif has_normal then level = 2 end
    if not has_normal or level == 2 then normal = 0 elseif level == 1 then normal = normal + 1 end
    if not has_low or level == 3 then low = 0 else low = low + 1 end
    give[level] = give[level] + 1
    waiting[level] = waiting[level] - 1
  end
  return give, normal, low
end

local function save_passed(normal, low)
  if normal == state.normal_passed and low == state.low_passed then return end
  must({'HSET', QUEUE, 'passed:1', normal, 'passed:2', low})
  state.normal_passed = normal
  state.low_passed = low
end

-- Returns the next jobs, their origins, and the counts of plan that hold once all of them are taken.
local function look_ahead(batch, max)
  local taken = batch.taken
  if batch.is_plain then return call('LRANGE', ready(1), taken[2], taken[2] + max - 1), nil, 0, 0 end
  local has_returned = call('ZCARD', RETURNED) > 0
  local waiting, returned = {}, {}
  for i = 1, 3 do
    returned[i] = has_returned and call('ZCOUNT', RETURNED, scores_of(i - 1)) - taken[i + 3] or 0
    waiting[i] = returned[i] + call('LLEN', ready(i - 1)) - taken[i]
  end
  local give, normal, low = plan(max, waiting)
  local records, origins = {}, {}
  local function collect(origin, list)
    for _, record in ipairs(list) do
      records[#records + 1] = record
      origins[#records] = origin
    end
  end
  for i = 1, 3 do
    local old = math.min(give[i], returned[i])
    local new, from, to = give[i] - old, scores_of(i - 1)
    if old > 0 then collect(i + 3, call('ZRANGEBYSCORE', RETURNED, from, to, 'LIMIT', taken[i + 3], old)) end
    if new > 0 then collect(i, call('LRANGE', ready(i - 1), taken[i], taken[i] + new - 1)) end
  end
  return records, origins, normal, low
end

-- No reply could carry such a job. It came from another producer.
local function bury_oversized(record, most_bytes)
  local _, _, attempts = read(record)
  leave(state, record, 'ready')
  note_member(record, 'dead')
  tell_family(state, record, 'buried')
  bury(record, nil, '"The job has ' .. whole_size(record) .. ' bytes, more than a request brings (' ..
    whole(most_bytes) .. '); raise maxRequestBytes to have it"', attempts)
end

-- True if the key of a ready job has no room: its limit was lowered, or another job runs in this one's place.
-- Otherwise it notes the job in batch.unstarted, which counts those that their lines do not show as held yet.
local function is_overtaken(batch, record)
  if state.is_frozen or not (state.limited or state.urged or state.full) then return false end
  rules_of(state)
  local is_limited = (state.limited or state.full) and not state.ordered
  local key = (is_limited or state.urged and state.most < math.huge) and select(2, marks(record))
  if not key then return false end
  local line, unstarted = line_of(state, key), batch.unstarted[key] or 0
  if line.turn - line.up + unstarted >= most_of(state, line) then return true end
  if is_limited then batch.unstarted[key] = unstarted + 1 end
  return false
end

local function add_to_batch(batch, record)
  batch.records[#batch.records + 1] = record
  batch.bytes_left = batch.bytes_left - whole_size(record)
end

-- Returns how many more jobs fit into the batch if each is as large as the largest record.
local function sure_room(batch)
  return math.min(batch.max - #batch.records, math.floor(batch.bytes_left / state.largest))
end

-- Adds ready jobs to the batch. Sets is_full if a job stays behind for its size. The first job always fits.
local function fill(batch)
  while #batch.records < batch.max do
    local wanted = math.max(1, sure_room(batch))
    local records, origins, normal, low = look_ahead(batch, wanted)
    if state.limited and state.keys then load(state, keys_of(records)) end
    for i, record in ipairs(records) do
      if whole_size(record) > batch.most_record then
        bury_oversized(record, batch.most_record)
      elseif is_overtaken(batch, record) then
        leave(state, record, 'ready')
        join_line(state, select(2, marks(record)), record)
      elseif whole_size(record) > batch.bytes_left and #batch.records > 0 then
        batch.is_full = true
        return
      else
        add_to_batch(batch, record)
      end
      local origin = origins and origins[i] or 2
      batch.taken[origin] = batch.taken[origin] + 1
      batch.last[origin] = record
      if origin > 3 then table.insert(batch.returned, record) end
    end
    if #records > 0 then save_passed(normal, low) end
    if #records < wanted then return end
  end
end

-- Notes that ready jobs are claimed. Their keys are the first to get another turn.
local function start_turns(records)
  local keys, needed = keys_of(records), copy(state.ended or {})
  for _, record in ipairs(records) do untrack(state, record) end
  for _, key in ipairs(keys) do needed[#needed + 1] = key end
  load(state, needed)
  end_turns()
  local order, is_first = {}, {}
  for _, key in ipairs(keys) do
    local line = line_of(state, key)
    line.up = line.up - 1
    next_of_key(state, line)
    if line.up == 0 then
      order[#order + 1] = key
      is_first[key] = true
    end
  end
  for _, key in ipairs(state.touched) do
    if not is_first[key] then order[#order + 1] = key end
  end
  state.touched = order
end

-- Adds more jobs of the batch's keys as far as it has room, and makes the next ones ready.
local function take_turns(batch)
  local started = 0
  batch.is_plain = false
  while started < #batch.records do
    start_turns({unpack(batch.records, started + 1)})
    batch.unstarted = {}
    local fits = not batch.is_full and state.largest <= batch.most_record
    local more = next_jobs(state, fits and sure_room(batch) or 0, true)
    for _, record in ipairs(renumber(state, more)) do add_to_batch(batch, record) end
    started = #batch.records
    if call_next(state) > 0 and not batch.is_full then fill(batch) end
  end
  local lists = by_level(batch.records)
  batch.records = {}
  for _, list in ipairs(lists) do
    for _, record in ipairs(list) do table.insert(batch.records, record) end
  end
end

-- Returns the jobs for a claim, and true if one stayed behind for its size.
-- is_plain says that only the list of normal priority has jobs.
local function pick(request, is_plain)
  -- Jobs with keys take more work, here and at their ack.
  local max = state.keys and math.min(request.max, request.most_keyed) or request.max
  local batch = {
    max = state.rules and math.min(max, (room())) or max,
    bytes_left = request.most_bytes, most_record = request.most_record, is_plain = is_plain,
    records = {}, returned = {}, unstarted = {}, last = {}, taken = {0, 0, 0, 0, 0, 0},
  }
  fill(batch)
  if state.keys then take_turns(batch) end
  for i = 1, 3 do
    if batch.taken[i] > 0 then pop(ready(i - 1), batch.taken[i], batch.last[i]) end
  end
  in_parts(on_commit, 'ZREM', RETURNED, batch.returned)
  return batch.records, batch.is_full
end
`;
