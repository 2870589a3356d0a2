/**
 * The Lua code that signals, runs or cancels a job where it is stored. Needs `ARRIVALS`, `ENDED` and
 * `GROUPS`.
 *
 * A found job has its `record` and the `key` that holds it. In a list it also has an `index`, and perhaps a
 * `lease`. In a hash it has a `field`, and as a dead letter its first `line`.
 *
 * @module
 */
import { ANY_SIGNAL } from "../../../../src/broker.ts";
import { CANCELLED } from "../../delivery/watch.ts";
import { exposing, lua } from "../base/lua.ts";

const CHANGES = lua`
local function dead_job(field, letter)
  local line, record = split_letter(letter)
  return {key = DEAD, field = field, line = line, record = record}
end

local function cancel_held(job)
  local id, _, job_key = id_of(job.record), marks(job.record)
  local entry = ' ' .. job.lease .. '|' .. id .. '|' .. job.index .. '|' .. (job_key or '')
  state.cancelled = (state.cancelled or '') .. entry
  on_commit({'LSET', job.key, job.index, SETTLED})
  on_commit(function() return insist({'LSET', job.key, 0, whole(tonumber(call('LINDEX', job.key, 0)) - 1)}) end)
  on_commit({'HSET', QUEUE, 'cancelled', state.cancelled})
  on_commit(function() return error_in(try('PUBLISH', PREFIX .. 'wake', '${CANCELLED}' .. id)) end)
end

-- Deletes a job. For absent see tell_family.
local function cancel_job(job, absent)
  local record, is_dead = job.record, job.key == DEAD
  if job.lease then cancel_held(job)
  elseif is_dead then remove_dead({job.field}, {record})
  elseif job.field then leave_line(state, job.field, record)
  else
    on_commit(job.index and {'LREM', job.key, -1, record} or {'ZREM', job.key, record})
    leave(state, record, job.key == DELAYED and 'delayed' or 'ready')
  end
  drop_tail(state, record)
  free_id(record, is_dead)
  report(record, true)
  note_member(record, is_dead and 'discarded' or 'cancelled')
  tell_family(state, record, is_dead and 'discarded' or 'deleted', absent)
end

local function waits_of(job)
  job.waits = job.waits or split_waits(job.record)
  return job.waits
end

local function characters_in(text)
  -- gopher-lua is too slow for the loop below. But it pads by characters, so the padding shows their number.
  if #text > 1000 and #string.format('%2s', '\195\164') == 3 then
    return 999999 + #text - #string.format('%999999s', text)
  end
  local count = #text
  -- In parts, because gopher-lua copies the text for each match.
  for at = 1, #text, 500 do
    count = count - select(2, string.gsub(string.sub(text, at, at + 499), '[\128-\191]', ''))
  end
  return count
end

-- Adds a signal in memory, unless names and values would exceed most characters. True if it was added.
local function add_signal(job, name, value, most)
  local waits = waits_of(job)
  waits.length = waits.length or #waits.signals - 2 * #signal_names(waits.signals)
  -- Signals count as bytes for as long as those fit.
  if waits.length + #name + #value > most and not waits.is_exact then
    local signals = waits.signals .. (job.added or '')
    waits.length = waits.length - #signals + characters_in(signals)
    waits.is_exact = true
  end
  local added = #name + (waits.is_exact and characters_in(value) or #value)
  if waits.length + added > most then return false end
  waits.length = waits.length + added
  job.added = (job.added or '') .. '\r' .. name .. ' ' .. value
  job.wakes = job.wakes or job.key == DELAYED and is_listed(waits.names, name, '${ANY_SIGNAL}')
  return true
end

-- Replaces a job's record. The job keeps its place.
local function rewrite(job, record)
  local let_go
  if job.lease then
    -- With a leading zero, the lease is not acked as a whole, so the ack sees the signal.
    must({'LSET', job.key, 0, '0' .. whole(tonumber(call('LINDEX', job.key, 0)))})
    on_commit(function() try('PUBLISH', PREFIX .. 'wake', '${CANCELLED}' .. id_of(record)) end)
  elseif job.key ~= DEAD then
    untrack(state, job.record)
    track(state, record, not job.field and job.key ~= DELAYED)
    -- The old record may be overwritten before its id lets go of it.
    local id = state.keys == '2' and marks(record)
    if id then
      let_go = {'LREM', id_key(state, id), 0, job.record}
      if_stopped(let_go)
      save_logs()
    end
  end
  if job.field or job.index then
    local name, key = job.field and 'HSET' or 'LSET', job.key == WAITING and LINES or job.key
    local at, line = job.field or job.index, job.line and job.line .. '\n' or ''
    must({name, key, at, line .. record, keeps_index = true})
    on_undo(function()
      -- A full database refuses this too, and then the job keeps its new record.
      if insist({name, key, at, line .. job.record, keeps_index = true}) and let_go then insist(let_go) end
    end)
  else
    if_stopped({'ZREM', job.key, record})
    save_logs()
    must({'ZADD', job.key, call('ZSCORE', job.key, job.record), record, keeps_index = true})
    on_undo(function() if insist({'ZREM', job.key, record, keeps_index = true}) then distrust(state) end end)
    on_commit({'ZREM', job.key, job.record, keeps_index = true})
  end
end

-- Makes delayed jobs and dead letters ready, in this order. A job may bring a new_record.
local function run_jobs(jobs)
  if #jobs == 0 then return end
  local due, undelayed, fields, dead = {}, {}, {}, {}
  for i, job in ipairs(jobs) do
    due[i] = job.new_record or job.record
    if job.key == DEAD then
      fields[#fields + 1] = job.field
      dead[#fields] = job.record
      note_member(job.record, 'revived')
      due[i] = revive(due[i])
    else
      undelayed[#undelayed + 1] = job.record
    end
  end
  remove_dead(fields, dead)
  undelay(undelayed, due)
  state.news = true
end

-- Stores the signals that were added to these jobs, and makes those ready that have the flag wakes.
local function save_jobs(jobs)
  local woken = {}
  if jobs[1] and not state.related then mark_runs(state) end
  for _, job in ipairs(jobs) do
    job.new_record = job.added and with_waits(job.record, {signals = job.waits.signals .. job.added})
    measure(state, whole_size(job.new_record or job.record))
    if job.wakes then woken[#woken + 1] = job elseif job.added then rewrite(job, job.new_record) end
  end
  -- Last, because indexes count from the end of their list. An appended job would shift them.
  run_jobs(woken)
end
`;

export const FOUND_JOBS = exposing(
  ["dead_job", "cancel_job", "waits_of", "add_signal", "run_jobs", "save_jobs"],
  CHANGES,
);
