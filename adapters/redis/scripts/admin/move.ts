/**
 * The scripts that move jobs to another queue.
 *
 * The list `batch` holds the jobs that are on their way: the id of their batch, and then for each job its
 * time and its record. The time is that of a delayed job, `''` for a ready one, and for a dead letter
 * `diedAt|error`.
 *
 * @module
 */

import { PARENT_HEADER } from "../../../../src/broker.ts";
import { REMEMBER_BATCH_MS } from "../../../kit/remembered.ts";
import { lua } from "../base/lua.ts";
import { script } from "../base/script.ts";
import { ENDING_LEASES } from "../delivery/leases.ts";
import { ADD } from "../enqueue/add.ts";
import { ARRIVALS } from "../enqueue/arrivals.ts";
import { GROUPS } from "../messages/groups.ts";
import { ENDED } from "../storage/ended.ts";
import { SWEEP } from "./sweep.ts";

/** One call takes back this many expired leases. */
const MAX_LEASES = 100;

/**
 * Arguments: generation; the most jobs; their most bytes, roughly; the id of the batch that has arrived, or
 * `''`; a new random id. Reply: `ok`, and the list, or `messages` if those must be delivered first.
 */
export const MOVE_OUT = script(
  [ENDING_LEASES, ARRIVALS, ENDED, SWEEP],
  lua`
local sweep = {jobs = tonumber(arg()), bytes = tonumber(arg()), taken = {}}
local arrived, name = arg(), arg()
local BATCH = PREFIX .. 'batch'
if arrived ~= '' and call('LINDEX', BATCH, 0) == arrived then call('UNLINK', BATCH) end
local expired = call('ZRANGEBYSCORE', LEASES, '-inf', whole(now()), 'LIMIT', 0, ${MAX_LEASES})
for _, id in ipairs(expired) do
  -- The lease has a verdict that was set aside, so an exchange must try that first.
  -- Otherwise its job would move, and run again.
  if state.full and is_aside(id) then return {'ok', 'outbox'} end
end
local function end_expired()
  for _, id in ipairs(expired) do take_back(id, true) end
end
if sweep.jobs == 0 and #expired > 0 then
  prepare()
  end_expired()
  conclude()
end
if sweep.jobs == 0 or call('EXISTS', BATCH) == 1 then return {'ok', call('LRANGE', BATCH, 0, -1)} end

if state.related and call('EXISTS', MESSAGES) == 1 then return {'ok', 'messages'} end
if state.outbox then return {'ok', 'outbox'} end

change.is_logged = true
prepare()
end_expired()
local refusal = optional(function()
  move_inbox(sweep.jobs, sweep.bytes)
  move_source(sweep.jobs)
end)

sweep_ready(sweep)
sweep_waiting(sweep)
sweep_delayed(sweep)
sweep_dead(sweep)
for i = 2, #sweep.taken, 2 do sweep.taken[i] = attach(sweep.taken[i]) end
if #sweep.taken > 0 then table.insert(sweep.taken, 1, name) elseif refusal then fail(refusal) end
push(BATCH, sweep.taken)
conclude()
return {'ok', sweep.taken}
`,
);

/**
 * Arguments: generation; the id of the batch; the name of this step, or `''` for the last one; how many jobs
 * the earlier steps added; the dedupe window; the queue's field `marked` that the jobs need, or `0`; then the
 * jobs as in the list, each with the id of its stand-in. Reply: `ok`, and how many were added so far.
 */
export const MOVE_IN = script(
  [ARRIVALS, ENDED, ADD, GROUPS],
  lua`
local batch, step, added, window, marked = PREFIX .. 'batch:' .. arg(), arg(), tonumber(arg()), arg(), arg()
local key = batch .. step
local before = call('GET', batch) or step ~= '' and call('GET', key)
if before then return {'ok', tonumber(before)} end

change.brings_jobs = true
change.is_logged = true
prepare()
mark(state, marked)
local due, chosen = {}, {}
for time in arg do
  local record, stand_in = arg(), arg()
  local is_dead = contains(time, '|')
  local id, job_key = held_id(record)
  -- A dead letter needs the window too, after a redrive.
  if id and state.window ~= window then set_field(state, 'window', window) end
  local is_new = is_dead or not id or take_id(state, id, job_key, window)
  local is_refused = not is_new and is_held_by_other(state, id, job_key)
  if is_refused then
    record = without_taken_id(record, stand_in)
    id = stand_in
    is_new = take_id(state, id, job_key, window)
  end
  note_new(state, record, is_new)
  if is_new then
    added = added + 1
    chosen[#chosen + 1] = id or marks(record) or nil
    measure(state, #record)
    if header_at(record, '${PARENT_HEADER}') or split_waits(record).children ~= '' then
      mark_related(state)
    end
    if is_dead then
      add_dead(time, record)
    elseif time ~= '' and not is_refused and tonumber(time) > now() then
      record = detach(renumber(state, {record})[1])
      zadd(DELAYED, {time, record})
      track(state, record)
    else
      due[#due + 1] = record
    end
  end
end
-- The jobs arrive without places, and those that join a line are found by theirs.
due = renumber(state, due)
for i, record in ipairs(due) do due[i] = detach(record) end
append(due)
set_for('${REMEMBER_BATCH_MS}', key, added)
forget_done(state, chosen)
state.news = true
update_groups()
conclude()
return {'ok', added}
`,
);
