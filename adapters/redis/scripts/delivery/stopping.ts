/**
 * The Lua code for jobs that were cancelled while held. Their handlers may still run, so they keep their
 * key's turn and count as running, until their verdict arrives or their lease ends.
 *
 * The queue's field `cancelled` lists them as ` LEASE|JOB|SLOT|KEY`. The key may be empty. An entry of
 * format 1 ends after the job, and keeps neither turn nor place.
 *
 * @module
 */
import { lua } from "../base/lua.ts";

export const STOPPING = lua`
-- Returns these jobs of a lease, or only the one in a slot. Also returns the field without them.
local function stopping_in(q, lease, only_slot)
  local jobs, others = {}, ''
  for entry, id in string.gmatch(q.cancelled or '', '( ([^|]+)%S+)') do
    local slot, key = string.match(entry, '^[^|]+|[^|]+|(%d+)|(%S*)')
    if id ~= lease or only_slot and tonumber(slot) ~= only_slot then others = others .. entry
    elseif slot then jobs[#jobs + 1] = {key = key ~= '' and key} end
  end
  return jobs, others
end
`;

export const STOPPED = lua`
-- Frees the turns and places that these jobs kept. True if there was such a job.
local function stopped(lease, only_slot)
  local jobs, others = stopping_in(state, lease, only_slot)
  if others == (state.cancelled or '') then return false end
  for _, job in ipairs(jobs) do
    local line = job.key and line_of(state, job.key)
    if line then line.turn = line.turn - 1 end
  end
  state.freed = state.freed + #jobs
  state.cancelled = others ~= '' and others
  local command = others == '' and {'HDEL', QUEUE, 'cancelled'} or {'HSET', QUEUE, 'cancelled', others}
  on_commit(function() if insist(command) then distrust(state) end end, {command})
  return true
end
`;
