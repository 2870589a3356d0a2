import { CANCELLED } from "../watch.ts";
import { ADD } from "./add.ts";
import { ARRIVALS } from "./arrivals.ts";
import { ENDED } from "./ended.ts";
import { GROUPS } from "./groups.ts";
import { LOOKUP, MOST_UNINDEXED } from "./id_index.ts";
import { lua } from "./lua.ts";
import { APPENDED } from "./saves.ts";
import { script } from "./script.ts";

/**
 * One request of a search reads ready and delayed jobs until it has seen this many jobs or bytes. That blocks
 * Redis for about 14 ms.
 */
const MOST_SEEN = 8_000;
const MOST_SEEN_BYTES = 1_500_000;

/**
 * Searches for one job by its id, and then finds, cancels or runs it.
 *
 * Arguments: generation; `find`, `cancel` or `runNow`; the id; the states to search; the number of the place
 * to start at; how many jobs to skip there; `1` to read long places that have no index.
 *
 * Reply: `ok`; the place to go on from, 0 at the end, or -1 if an index is needed; how many jobs to skip
 * there; then, if the job was found, its state and for `find` also its record. A dead letter and a finished
 * job begin with a line, as `PEEK` returns them. A delayed job is followed by its due time.
 *
 * Long places have an index (see `id_index.ts`). A full database has no room for one, and a search may then
 * take several requests. Workers move jobs meanwhile: from the delayed ones to the line of a key, to the end
 * of the ready ones, and from their head to a lease. The search takes the same way. It reads each place from
 * its end, because new jobs shift the others towards the part that is not read yet. Deleted jobs shift them
 * back, so each request reads a few jobs again. Every request looks at the leases. So a search misses only a
 * job that was claimed and retried between two of its requests.
 *
 * An unfinished job comes before a dead letter or a finished job with the same id.
 */
export const SEARCH = script(
  [APPENDED, ARRIVALS, LOOKUP, ENDED, ADD, GROUPS],
  lua`
local deed, id, states, start, skip = arg(), arg(), arg(), tonumber(arg()), tonumber(arg())
local most_read = arg() == '1' and math.huge or ${MOST_UNINDEXED}
local function wants(where) return contains(states, where) end
local function found(where, record, due) return {'ok', 0, 0, where, deed == 'find' and record or '', due} end
if deed ~= 'find' then prepare() end

local function conclude_cancel(record, is_dead)
  free_id(record, is_dead)
  note_member(record, is_dead and 'discarded' or 'cancelled')
  update_groups()
  conclude()
end

local function cancel_held(lease, slot, record)
  local key = lease_key(lease)
  on_commit({'LSET', key, slot, SETTLED})
  on_commit({'LSET', key, 0, whole(call('LINDEX', key, 0) - 1)})
  local _, job_key = marks(record)
  local entry = ' ' .. lease .. '|' .. id .. '|' .. slot .. '|' .. (job_key or '')
  on_commit({'HSET', QUEUE, 'cancelled', (state.cancelled or '') .. entry})
  conclude_cancel(record)
  call('PUBLISH', PREFIX .. 'wake', '${CANCELLED}' .. id)
end
for _, lease in ipairs(wants('held') and call('ZRANGE', LEASES, 0, -1) or {}) do
  for slot, record in ipairs(try('LRANGE', lease_key(lease), 1, -1)) do
    if id_of(record) == id then
      if deed == 'cancel' then cancel_held(lease, slot, record) end
      return found('held', with_appended(lease, {record}, slot)[1])
    end
  end
end

-- Returns the reply for a dead letter or a finished job with the id, if there is one.
local function ended()
  for _, field in ipairs(wants('dead') and dead_fields(id) or {}) do
    local letter = call('HGET', DEAD, field)
    if letter and deed == 'cancel' then
      local _, record = split_letter(letter)
      remove_dead({field}, {record})
      conclude_cancel(record, true)
    end
    if letter then return found('dead', letter) end
  end
  local done = wants('done') and call('GET', PREFIX .. 'done:' .. id)
  return done and found('done', done)
end
-- If no unfinished job holds the id, an ended one saves the search.
local holders = try('GET', id_key(state, id))
local group = wants('delayed') and group_holding(id)
local known = not group and not error_in(holders) and (tonumber(holders) or 0) < 1 and ended()
if known then return known end

-- Searches one place. Returns the job or nil, true unless there is more to read, and the field.
local seen, bytes = 0, 0
local function seek(command, key)
  if command == 'ZRANGE' and indexed_keys[DELAYED] then
    local record, is_known, field = look_up(key, id)
    if is_known then return record, true, field end
  end
  while seen < ${MOST_SEEN} and bytes < ${MOST_SEEN_BYTES} and skip < most_read do
    local fitting = math.max(1, seen, math.floor(${MOST_SEEN_BYTES} / state.largest))
    local most = math.min(${MOST_SEEN}, most_read - skip, fitting)
    local some, fields
    if key == WAITING then some, fields = in_line(state, -skip - most, -skip - 1)
    else some = call(command, key, -skip - most, -skip - 1) end
    for i = #some, 1, -1 do
      if id_of(some[i]) == id then return some[i], true, fields and fields[i] end
      bytes = bytes + #some[i]
    end
    seen = seen + #some
    skip = skip + #some
    if #some < most then return nil, true end
  end
  return nil, false
end

local route = {{'ZRANGE', DELAYED}}
if wants('ready') then
  if state.keys then route[2] = {'ZRANGE', WAITING} end
  for level = 2, 0, -1 do route[#route + 1] = {'LRANGE', ready(level)} end
  route[#route + 1] = {'ZRANGE', RETURNED}
end
for at = start, (wants('delayed') or wants('ready')) and #route or 0 do
  local command, key = unpack(route[at])
  local record, is_read, field = seek(command, key)
  if record then
    local due = key == DELAYED and tonumber(call('ZSCORE', key, record)) or 0
    local where = due > now and 'delayed' or 'ready'
    if not wants(where) then break end
    if deed == 'cancel' then
      if field then
        leave_line(state, field, record)
      else
        on_commit(command == 'LRANGE' and {'LREM', key, -1, record} or {'ZREM', key, record})
        leave(state, record, key == DELAYED and 'delayed' or 'ready')
      end
      conclude_cancel(record)
    elseif deed == 'runNow' and where == 'delayed' then
      undelay({record})
      state.news = true
      conclude()
    end
    return found(where, record, where == 'delayed' and due or nil)
  end
  if not is_read and skip >= most_read then return {'ok', -1, 0} end
  if not is_read then return {'ok', at, math.max(0, skip - math.floor(seen / 100))} end
  skip = 0
end
if group then
  local pending = call('HMGET', group.key, 'at', 'record')
  if deed ~= 'find' then
    change_group(group, deed)
    conclude()
  end
  return found('delayed', '0|' .. pending[1] .. '|' .. pending[2], '')
end
return ended() or {'ok', 0, 0}
`,
);
