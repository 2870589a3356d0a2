import { EXPIRES_HEADER, FIELDS_PAST_EXPIRY } from "../../../kit/core.ts";
import { REMEMBER_LEASE_MS } from "../../../kit/remembered.ts";
import { MAX_STEP_JOBS } from "../../connection/steps.ts";
import { lua } from "../base/lua.ts";

/** A large claim makes up to this many jobs ready, if they have no keys. */
const MAX_GATHERED = 256;

/** The part of the exchange script that claims jobs. Read it from `claim`, at the end. */
export const CLAIM = lua`
-- Returns when the queue has a ready job, whatever its limits say. Reads only the keys that exist.
local function next_job_at()
  local function ready_keys() return {INBOX, RETURNED, ready(0), ready(1), ready(2), SOURCE} end
  local exists, has_ready, is_sure = existing({LEASES, DELAYED}, ready_keys())
  if has_ready and (is_sure or call('EXISTS', unpack(ready_keys())) > 0) then return now() end
  local function first_in(key) return exists[key] and select(2, timed(key, 0)) or math.huge end
  return math.min(first_in(LEASES), first_in(DELAYED))
end

-- Asks Redis in how many milliseconds more jobs may be ready. Returns -1 for never.
local function in_sight()
  if state.paused == '1' then return -1 end
  local time = next_job_at()
  if state.rules and time < math.huge then time = math.max(time, (select(2, room()))) end
  time = math.min(time, next_urgent_at())
  return ms_until(math.max(time, tonumber(state.paused) or 0))
end

-- Returns the jobs of expired leases to the queue, as suspects, from this one on. Returns the next deadline.
local function take_back_expired(id, limit)
  local leases, jobs, bytes, deadline = 0, 0, 0, now()
  while deadline <= now() and jobs < limit and bytes < MAX_MOVED and not (state.full and is_aside(id)) do
    local count, size = take_back(id, true)
    leases = leases + 1
    jobs = jobs + count
    bytes = bytes + size
    id, deadline = timed(LEASES, leases)
  end
  return deadline
end

-- Makes delayed jobs ready, from this one on. Returns when the next one is due, and true if all were plain.
local function move_due(record, limit)
  local records, bytes, due, is_plain = {}, 0, now(), not state.keys
  while due <= now() and #records < limit and bytes < MAX_MOVED do
    records[#records + 1] = record
    bytes = bytes + #record
    is_plain = is_plain and level_of(record) == '1'
    record, due = timed(DELAYED, #records)
  end
  undelay(records)
  return due, is_plain
end

-- Makes jobs ready that have arrived, expired or come due. Each move is limited; the next claim continues it.
-- Updates found, and adds next_time, when there is more to move, and the refusal of a move.
local function gather(max, found)
  found.next_time = math.huge
  local limit = math.max(math.min(max, state.keys and 0 or ${MAX_GATHERED}), ${MAX_STEP_JOBS})
  local function expect(time) found.next_time = math.min(found.next_time, time) end
  -- A move may find its destination full. The claim goes on, because that makes room.
  local function move(work)
    local refusal = optional(work)
    found.is_plain = false
    found.is_empty = false
    found.refusal = found.refusal or refusal
    if refusal then expect(now()) end
  end
  if not found.is_plain then
    move(function()
      if move_inbox(limit, MAX_MOVED) then expect(now()) end
      if move_source(math.min(max, limit)) then expect(now()) end
    end)
  end
  if not is_due(found.deadline) then expect(found.deadline)
  else move(function() expect(take_back_expired(found.lease, limit)) end) end
  local was_plain = found.is_plain
  found.adds_plain = true
  if is_due(found.due) then move(function() found.due, found.adds_plain = move_due(found.delayed, limit) end) end
  expect(found.due)
  found.is_plain = was_plain and found.adds_plain
end

-- Returns the records of a claim that was sent before, or nil. Some may be SETTLED.
local function claimed_before(request)
  local held = try('LRANGE', lease_key(request.id), 0, -1)
  -- An ended lease is no list.
  if held.err then return {} end
  -- A stopped claim may have left a counter without jobs.
  if table.remove(held, 1) and #held == 0 then must({'UNLINK', lease_key(request.id)}) end
  if #held == 0 then return nil end
  must({'ZADD', LEASES, now() + lease_ms, request.id})
  return with_appended(request.id, held, 1)
end

-- See willBeDropped in kit/expiry.ts, which must be true wherever this is.
local function will_be_dropped(record)
  local at = header_at(record, '${EXPIRES_HEADER}')
  local expires_ms = at and tonumber(string.match(record, '^(%d+)"', at) or '')
  if not (expires_ms and level_of(record)) then return false end
  local _, enqueued_at = read(record)
  if now() - tonumber(enqueued_at) <= expires_ms then return false end
  local fields = string.sub(record, 1, contains(record, '\n') or #record)
  for _, name in ipairs({'${FIELDS_PAST_EXPIRY.join("', '")}'}) do
    if contains(fields, '"' .. name .. '\\":') then return false end
  end
  return true
end

local function count_starting(records)
  local count = 0
  for _, record in ipairs(records) do
    if not will_be_dropped(record) then count = count + 1 end
  end
  return count
end

-- Returns the records as the lease holds them, with their tails. A claim replies with nothing else.
local function store_lease(request, taken, is_free)
  local key, records = lease_key(request.id), {}
  for i, record in ipairs(taken) do
    records[i] = attach(record)
    drop_tail(state, record)
  end
  if #records == 0 then
    -- So a late copy of the claim takes nothing. A full Redis cannot remember that, and the claim goes on.
    try('SET', key, '*', 'PX', ${REMEMBER_LEASE_MS})
  else
    if request.rated_at and not is_free then delivered(count_starting(records)) end
    store({'ZADD', LEASES, now() + lease_ms, request.id}, {'ZREM', LEASES, request.id},
      {'RPUSH', key, #records, unpack(records)}, {'UNLINK', key})
    state.freed = state.freed - #records
  end
  commit()
  return records
end

-- Returns the claimed records, and in how many milliseconds more jobs may be ready, or -1.
local function claim(request)
  request.rated_at = state.rules and rules_of(state).rate and now()
  if (state.rules or state.limited) and state.keys then open_up() end
  local found = inspected or inspect_queue(request.id)
  if state.related and not found.is_plain then
    state.has_messages = true
    if deliver_messages() then found = inspect_queue(request.id) end
  end
  local repeated = not found.is_plain and claimed_before(request)
  if repeated then return repeated, in_sight() end
  -- A message that is left may cancel the next job, and the outbox must not grow without end.
  if state.paused or (state.has_messages or state.outbox) and not state.refusal then
    store_lease(request, {})
    return {}, in_sight()
  end

  gather(request.max, found)
  local refusal = found.refusal or state.refusal
  local urgent = take_urgent()
  if urgent then return store_lease(request, {urgent}, true), 0 end
  local taken, is_full = {}, false
  if not found.is_empty then taken, is_full = pick(request, found.is_plain) end
  -- The queue is not empty, and the worker should learn why it gets nothing.
  if #taken == 0 and refusal then
    conclude()
    fail(refusal)
  end
  local records = store_lease(request, taken)

  if #records == request.max then return records, -1 end
  -- A job that just came due may have to wait for the rate of its key.
  if #records == 0 and state.lines and optional(open_up) then distrust(state) end
  if state.rules or state.keys then return records, in_sight() end
  if is_full then return records, 0 end
  return records, ms_until(math.min(found.next_time, #records > 0 and now() + lease_ms or math.huge))
end
`;
