import { MOST_SIGNALS_LENGTH } from "../../../../src/broker.ts";
import { exposing, lua } from "../base/lua.ts";
import { script } from "../base/script.ts";
import { APPENDED } from "../delivery/saves.ts";
import { ADD } from "../enqueue/add.ts";
import { ARRIVALS } from "../enqueue/arrivals.ts";
import { LOOKUP, MAX_UNINDEXED } from "../ids/id_index.ts";
import { GROUPS } from "../messages/groups.ts";
import { ENDED } from "../storage/ended.ts";
import { ID_PATTERN } from "../storage/job_record.ts";
import { SIGNAL_NAMES } from "../storage/waits.ts";
import { FOUND_JOBS } from "./found_jobs.ts";

/** One request of a search reads ready and delayed jobs until it has seen this many jobs or bytes. */
const MAX_SEEN = 8_000;
const MAX_SEEN_BYTES = 1_500_000;

/** Finds most held and finished jobs before the script's libraries are defined. `fast_path.ts` says why. */
const FAST_FIND = lua`
local deed, id, states, start, skip = arg(), arg(), arg(), tonumber(arg()), tonumber(arg())
local most_read = arg() == '1' and math.huge or ${MAX_UNINDEXED}
local function wants(where) return contains(states, where) end
local is_newest_first = wants('newest') ~= nil
local most_bytes = deed == 'find' and tonumber(arg() or '')
local function found(where, detail, at)
  if most_bytes and #detail > most_bytes then return {'ok', 1, 0} end
  return {'ok', 0, 0, where, detail, at}
end

-- A plain search for this text rules out most jobs, and is faster than reading their ids.
local field_of_id = '|' .. id .. '|'

-- Several jobs with a unique id can be held. Leases change their order, so this chooses by place.
local function held_job()
  local first
  for _, lease in ipairs(call('ZRANGE', LEASES, 0, -1)) do
    for slot, record in ipairs(try('LRANGE', lease_key(lease), 1, -1)) do
      if contains(record, field_of_id) and string.match(record, '${ID_PATTERN}') == id then
        if not first or (record > first.record) == is_newest_first then
          first = {key = lease_key(lease), lease = lease, index = slot, record = record}
        end
        if not contains(record, field_of_id .. '~') then return first end
      end
    end
  end
  return first
end

-- True if no unfinished job holds the id.
local holders
local function is_id_free()
  if holders == nil then holders = try('GET', PREFIX .. 'id:' .. id) end
  return not error_in(holders) and (tonumber(holders) or 0) < 1
end

-- True if a job with a unique id was enqueued after this held one, and waits.
local function has_successor(record)
  local waiting = is_newest_first and wants('ready') and wants('delayed') and
    contains(record, field_of_id .. '~') and try('LINDEX', PREFIX .. 'id:' .. id, 0)
  local function time_of(one) return tonumber((string.match(one, '^%d+|(%d+)'))) or 0 end
  return type(waiting) == 'string' and time_of(waiting) >= time_of(record)
end

local held, has_no_end = deed == 'find' and wants('held') and held_job(), false
if held and has_successor(held.record) then held = false end
if held and not state.appends then return found('held', held.record) end
if deed == 'find' and not (held or state.grouped) and wants('done') and is_id_free() and
  not call('ZRANGEBYLEX', DEAD_IDS, '[' .. id .. '|', '(' .. id .. '}')[1] then
  local done = call('GET', PREFIX .. 'done:' .. id)
  if done then return found('done', done) end
  has_no_end = true
end
`;

/**
 * Searches for one job by its id, and then finds, cancels, runs or signals it.
 *
 * Arguments: generation; `find`, `cancel`, `runNow` or `signal`; the id; the states to search, with `newest`
 * for that option of `find`; the number of the place to start at; how many jobs to skip there; `1` to read
 * long places that have no index; the name, the value and the reserve of a signal. A find may end with the
 * most bytes to return. For a larger job, its reply says to start again.
 *
 * Reply: `ok`; the place to go on from, 0 at the end, or -1 if an index is needed; how many jobs to skip
 * there; then, if the job was found, its state. For `find`, the job follows as `PEEK` returns it. In place of
 * that, `signal` returns its result, and the others the queues with messages. After a cancel, a 1 follows if
 * a further job needs another request.
 *
 * Long places have an index (see `ids/id_index.ts`). A full database has no room for one, and a search may
 * then take several requests. Workers move jobs meanwhile: from the delayed ones to the line of a key, to the
 * end of the ready ones, and from their head to a lease. The search takes the same way. It reads each place
 * from its end, because new jobs shift the others towards the part that is not read yet. Deleted jobs shift
 * them back, so each request reads a few jobs again. Every request looks at the leases. So a search misses
 * only a job that was claimed and retried between two of its requests.
 *
 * An unfinished job comes before a dead letter or a finished job with the same id.
 */
export const SEARCH = script(
  [
    exposing(["with_appended"], APPENDED),
    exposing(["undelay"], ARRIVALS),
    LOOKUP,
    exposing(["report", "revive", "dead_fields", "remove_dead"], ENDED),
    ADD,
    GROUPS,
    SIGNAL_NAMES,
    FOUND_JOBS,
  ],
  lua`
change.brings_jobs = deed == 'signal'
if deed ~= 'find' then prepare() end

local function signal(job, name, value, reserve, is_refused)
  if contains(waits_of(job).signals, '\r' .. name .. ' ') then return 'repeated' end
  if is_refused then return 'dead' end
  if not add_signal(job, name, value, ${MOST_SIGNALS_LENGTH} - reserve) then return 'full' end
  save_jobs({job})
  conclude()
  return 'delivered'
end

-- Does the deed to a job that is not done, and returns the reply. A find returns the text.
local function act(where, job, text, at)
  if deed == 'find' then return found(where, attach(text, job.line and #job.line + 2), at) end
  if deed == 'signal' then return found(where, signal(job, arg(), arg(), arg(), arg() == where)) end
  if deed == 'cancel' then
    cancel_job(job)
  elseif where == 'delayed' or where == 'dead' then
    change.is_logged = where == 'dead'
    run_jobs({job})
  end
  update_groups()
  conclude()
  return found(where, announce_messages())
end

-- Returns the reply for a dead letter or a finished job with the id, if there is one.
local function ended()
  if has_no_end then return end
  local fields = wants('dead') and dead_fields(id) or {}
  for i = 1, #fields do
    local field = fields[is_newest_first and #fields + 1 - i or i]
    local letter = call('HGET', DEAD, field)
    if letter then return act('dead', dead_job(field, letter), letter, field) end
  end
  local done = wants('done') and call('GET', PREFIX .. 'done:' .. id)
  return done and found('done', deed == 'find' and done or 'ended')
end

-- Searches one place. Returns the job or nil, true unless there is more to read, its field and its index.
local seen = {jobs = 0, bytes = 0}
local function seek(command, key)
  local size = command == 'ZRANGE' and indexed_keys[DELAYED] and indexed_size(key)
  if size then
    local entry = size > 0 and table.remove(index_entries(key, id))
    if not entry then return nil, true end
    local record, is_known, field = indexed_job(key, id, entry)
    if is_known then return record, true, field end
  end
  while seen.jobs < ${MAX_SEEN} and seen.bytes < ${MAX_SEEN_BYTES} and skip < most_read do
    local fitting = math.max(1, seen.jobs, math.floor(${MAX_SEEN_BYTES} / state.largest))
    local most = math.min(${MAX_SEEN} - seen.jobs, most_read - skip, fitting)
    local some, fields = read_from_end(command, key, skip, most)
    for i = #some, 1, -1 do
      if contains(some[i], field_of_id) and id_of(some[i]) == id then
        return some[i], true, fields and fields[i], i - #some - skip - 1
      end
      seen.bytes = seen.bytes + #some[i]
    end
    seen.jobs = seen.jobs + #some
    skip = skip + #some
    if #some < most then return nil, true end
  end
  return nil, false
end

-- A retry can wait beside a newer job with its unique id. Like other brokers, this prefers the job that has
-- waited longer. Returns nil if that one is in another place.
local function first_waiting(record)
  local first = marks(record) and try('LINDEX', PREFIX .. 'id:' .. id, 0)
  if type(first) ~= 'string' or first == record then return record end
  local due = tonumber(call('ZSCORE', DELAYED, first) or '')
  local is_ready = not due or due <= now()
  if is_ready and (deed == 'runNow' or not wants('ready')) then return record end
  return due and first
end

-- True if a lookup leaves out a held job with a unique id. Its successor would hold the id.
local function skips_held_unique()
  local job = deed == 'find' and state.keys == '2' and not wants('held') and held_job()
  return job and marks(job.record)
end

-- has_cancelled is true if this script has cancelled a job with the id.
local function search(has_cancelled)
  if deed ~= 'find' then held = wants('held') ~= nil and held_job() end
  if held then return act('held', held, deed == 'find' and with_appended(held.lease, {held.record}, held.index)[1]) end

  -- If no unfinished job holds the id, an ended one saves the search. That could miss a job without dedupe,
  -- which must not lose a signal or a cancel.
  local group = wants('delayed') and group_holding(id)
  if not group and deed ~= 'signal' and (deed ~= 'cancel' or has_cancelled) and is_id_free() then
    local known = ended()
    if known or has_cancelled or wants('ready') and skips_held_unique() then return known or {'ok', 0, 0} end
  end

  local is_one_request = start == 1 and skip == 0
  local route = {{'ZRANGE', DELAYED}}
  if wants('ready') then
    if state.keys then route[2] = {'ZRANGE', WAITING} end
    for level = 2, 0, -1 do route[#route + 1] = {'LRANGE', ready(level)} end
    route[#route + 1] = {'ZRANGE', RETURNED}
  end
  for at = start, (wants('delayed') or wants('ready')) and #route + 1 or 0 do
    if not route[at] then break end
    local command, key = unpack(route[at])
    local record, is_read, field, index = seek(command, key)
    if record and at == 1 and deed ~= 'signal' then
      record = first_waiting(record)
      -- Visits the delayed jobs again at the end, in case the other job is not found.
      if not record then route[#route + 1] = route[1] end
    end
    if record then
      -- A signal treats delayed and ready jobs alike.
      local due = key == DELAYED and deed ~= 'signal' and tonumber(call('ZSCORE', key, record))
      local where = due and due > now() and 'delayed' or 'ready'
      local job = {key = key, field = field, index = command == 'LRANGE' and index, record = record}
      -- A job in an unwanted state does not end the search. After a redrive, a ready job may have its id too.
      if wants(where) then return act(where, job, record, due or nil) end
    end
    -- A signal prefers an index to several requests, between which it could miss its job.
    if not is_read and (skip >= most_read or deed == 'signal' and most_read < math.huge) then
      return {'ok', -1, 0}
    end
    if not is_read then return {'ok', at, math.max(0, skip - math.floor(seen.jobs / 100))} end
    skip = 0
  end
  if group then
    if deed == 'signal' then return found('delayed', 'unknown') end
    local pending = call('HMGET', group.key, 'at', 'record')
    if deed ~= 'find' then
      change_group(group, deed)
      conclude()
    end
    return found('delayed', '0|' .. pending[1] .. '|' .. pending[2], '')
  end
  if deed == 'cancel' and is_one_request then free_lost_id(id) end
  local reply = ended()
  if reply then return reply end
  if deed == 'signal' and call('EXISTS', PREFIX .. 'ended:' .. id) == 1 then return found('done', 'ended') end
  return {'ok', 0, 0}
end

local reply = search()
if deed ~= 'cancel' or not contains('held ready delayed', reply[4] or 'none') then return reply end
-- No other client can take the id before this script ends.
states = 'held ready delayed'
local other = reply
while other[4] do
  start = 1
  skip = 0
  holders = nil
  other = search(true)
  if other[4] == 'ready' and reply[4] == 'delayed' then reply[4] = 'ready' end
  if type(other[5]) == 'table' then reply[5] = other[5] end
end
return found(reply[4], reply[5], other[2] ~= 0 and 1 or nil)
`,
  FAST_FIND,
);
