/**
 * The scripts that abandon leases, forget a finished job, and clear, redrive and pause a queue.
 *
 * @module
 */

import { AFTER_HEADER } from "../../../../src/broker.ts";
import { ALL_RUNS_PREFIX } from "../../../kit/core.ts";
import { REMEMBER_LEASE_MS } from "../../../kit/remembered.ts";
import { MAX_STEP_BYTES, MAX_STEP_JOBS } from "../../connection/steps.ts";
import { lua } from "../base/lua.ts";
import { script } from "../base/script.ts";
import { ENDING_LEASES } from "../delivery/leases.ts";
import { ADD } from "../enqueue/add.ts";
import { ARRIVALS } from "../enqueue/arrivals.ts";
import { IS_PACED } from "../limits/new_rates.ts";
import { GROUPS } from "../messages/groups.ts";
import { ENDED } from "../storage/ended.ts";
import { SWEEP } from "./sweep.ts";

/** Ends leases and returns their jobs. Arguments: generation; the leases' ids. Reply: `ok`. */
export const ABANDON = script(
  [ENDING_LEASES],
  lua`
prepare()
for id in arg do
  local open = try('LINDEX', lease_key(id), 0)
  if not open then
    -- Marks the lease as ended. Otherwise a claim that arrives late would take jobs that nobody runs.
    set_for(${REMEMBER_LEASE_MS}, lease_key(id), '*')
  elseif not error_in(open) then
    take_back(id, false)
    state.news = true
  end
  commit()
end
conclude()
return {'ok'}
`,
);

/**
 * Deletes jobs that are kept as done. Arguments: generation; pairs of an id and a time. A job that finished
 * after that time stays. Reply: `ok`, and 1 or 0 for each.
 */
export const FORGET = script(
  [],
  lua`
local reply = {'ok'}
for id in arg do
  local keys = {PREFIX .. 'done:' .. id, PREFIX .. 'ended:' .. id}
  local done_at, done = tonumber(arg()), call('GET', keys[1])
  local is_meant = done and leading_number(done) <= done_at
  if is_meant then
    if (tonumber((try('GET', id_key(state, id)))) or 1) < 1 then
      add_pair(keys, id_key(state, id), holder_key(state, id))
    end
    must({'UNLINK', unpack(keys)})
    -- Readers skip an entry that stays behind.
    write({'ZREM', DONE, id})
  end
  reply[#reply + 1] = is_meant and 1 or 0
end
return reply
`,
);

/**
 * Arguments: generation; the time of the first step, or `''`; the states. Reply: `ok`, how many jobs were
 * removed, about how many are left, the queues with messages, and the time.
 *
 * Lists are removed as a whole, unless the queue has keys, groups, related jobs, tails, or ids that callers
 * chose. Then each job is read, to free its id, end its turn, delete its tail and tell its family.
 */
export const CLEAR = script(
  [ENDED, SWEEP, ADD, GROUPS, IS_PACED],
  lua`
local started_at, wanted, removed = tonumber(arg()), {}, 0
for name in arg do wanted[name] = true end
local sweep = {jobs = ${MAX_STEP_JOBS}, bytes = ${MAX_STEP_BYTES}, taken = {}}
-- Set if paced jobs must be told from delayed ones. No paced job is due after it.
local last_pace = state.keys and wanted.ready ~= wanted.delayed and call('ZRANGE', PACES, -1, -1, 'WITHSCORES')[2]
function sweep.spares(record, due)
  if last_pace and due and due > now() and not wanted[is_paced(record, due) and 'ready' or 'delayed'] then
    return true
  end
  -- A job stays if it follows a group that an earlier step has completed.
  return started_at and state.grouped and header_at(record, '${AFTER_HEADER}')
    and tonumber(string.match(record, '^%d+|(%d+)') or 0) >= started_at
end

local function count_left()
  local left = (wanted.done and call('ZCARD', DONE) or 0) + (wanted.dead and call('ZCARD', DEAD_ORDER) or 0)
  if wanted.delayed then left = left + call('ZCOUNT', DELAYED, '(' .. whole(now()), '+inf') end
  if not wanted.ready then return left end
  for level = 0, 2 do left = left + call('LLEN', ready(level)) end
  return left + call('ZCARD', RETURNED) + call('ZCARD', WAITING) + call('ZCOUNT', DELAYED, '-inf', whole(now()))
end

-- A queue with stored runs may lack the field runs. Without a sweep, their tails would stay.
local function lists_runs()
  return call('ZRANGEBYLEX', PREFIX .. 'records:names', '(${ALL_RUNS_PREFIX}', '(${ALL_RUNS_PREFIX}~', 'LIMIT', 0, 1)[1]
end

prepare()
if wanted.done then
  removed = drop_done(1000)
  if call('EXISTS', DONE) == 1 then sweep.jobs = 0 end
end
if state.window or state.keys or state.grouped or state.related or state.runs or lists_runs() then
  if wanted.ready then
    sweep_waiting(sweep)
    sweep_ready(sweep)
    if last_pace then sweep_delayed(sweep, whole(math.ceil(tonumber(last_pace) + 1))) end
  end
  if wanted.delayed then sweep_delayed(sweep) end
  if wanted.dead then sweep_dead(sweep) end
  for i = 1, #sweep.taken, 2 do
    local is_dead = contains(sweep.taken[i], '|')
    note_member(sweep.taken[i + 1], is_dead and 'discarded' or 'cancelled')
    tell_family(state, sweep.taken[i + 1], is_dead and 'discarded' or 'deleted')
  end
  update_groups()
  commit()
  removed = removed + #sweep.taken / 2
end

local is_complete = has_room(sweep)
if is_complete and state.grouped then
  -- The sweep took all stored jobs. Those that are there now follow groups that it completed.
  for _, key in ipairs(wanted.ready and {INBOX, SOURCE} or {}) do
    removed = removed + call('LLEN', key)
    call('UNLINK', key)
  end
  wanted.ready = nil
  wanted.delayed = nil
end
if is_complete and indexed_keys[DELAYED] and (wanted.ready or wanted.delayed) then
  call('UNLINK', DELAYED .. ':ids', RETURNED .. ':ids')
end
if is_complete and wanted.ready then
  local lists = {ready(0), ready(1), ready(2), INBOX, unpack(KEYS, 2)}
  for _, key in ipairs(lists) do removed = removed + call('LLEN', key) end
  removed = removed + call('ZCARD', RETURNED)
  call('UNLINK', RETURNED, unpack(lists))
  removed = removed + call('ZREMRANGEBYSCORE', DELAYED, '-inf', whole(now()))
end
if is_complete and wanted.delayed and not last_pace then
  forget_outlook(DELAYED)
  removed = removed + call('ZREMRANGEBYSCORE', DELAYED, '(' .. whole(now()), '+inf')
end
if is_complete and wanted.dead then
  removed = removed + call('HLEN', DEAD)
  call('UNLINK', DEAD, DEAD_ORDER, DEAD_IDS)
end
conclude()
return {'ok', removed, is_complete and 0 or count_left() + 1, announce_messages(), whole(now())}
`,
);

/**
 * Makes dead letters ready again, oldest first. Arguments: generation; limit; the ids, or none for all.
 * Reply: `ok`, how many, and how many others are left.
 */
export const REDRIVE = script(
  [ARRIVALS, ENDED, ADD, GROUPS],
  lua`
local limit = tonumber(arg())
local candidates, is_named = {}, {}
for id in arg do
  for _, field in ipairs(is_named[id] and {} or dead_fields(id)) do candidates[#candidates + 1] = field end
  is_named[id] = true
end
if next(is_named) then table.sort(candidates) else candidates = call('ZRANGE', DEAD_ORDER, 0, limit - 1) end

change.is_logged = true
prepare()
local fields, stored, revived, bytes = {}, {}, {}, 0
local wanted = math.min(limit, #candidates)
while #fields < wanted and bytes < ${MAX_STEP_BYTES} do
  local field = candidates[#fields + 1]
  local _, record = split_letter(call('HGET', DEAD, field) or SETTLED)
  fields[#fields + 1] = field
  stored[#fields] = record
  if record ~= SETTLED then
    revived[#revived + 1] = revive(record)
    bytes = bytes + #record
    note_member(record, 'revived')
  end
end
append(revived)
remove_dead(fields, stored)
state.news = #revived > 0
update_groups()
conclude()
return {'ok', #revived, next(is_named) and #candidates - #fields or call('ZCARD', DEAD_ORDER)}
`,
);

/**
 * Arguments: generation; how long to pause in milliseconds, `''` for a pause with no end, or `0` to resume.
 * Reply: `ok`.
 */
export const PAUSE = script(
  [],
  lua`
local pause_ms = arg()
if pause_ms == '0' then
  call('HDEL', QUEUE, 'paused')
  call('PUBLISH', PREFIX .. 'wake', '1')
elseif pause_ms == '' then
  set_field(state, 'paused', '1')
elseif state.paused ~= '1' and (tonumber(state.paused) or 0) < now() + pause_ms then
  set_field(state, 'paused', whole(now() + pause_ms))
end
return {'ok'}
`,
);
