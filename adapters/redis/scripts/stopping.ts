/**
 * The Lua code for jobs that were cancelled while held. Their handlers may still run, so they keep their
 * key's turn and count as running, until their verdict arrives or their lease ends.
 *
 * The queue's field `stopping` lists them as ` LEASE|SLOT|KEY`. The key may be empty.
 *
 * @module
 */
import { lua } from "./lua.ts";

export const STOPPING = lua`
-- Returns these jobs of a lease, or only the one in a slot. Also returns the field without them.
local function stopping_in(q, lease, only_slot)
  local jobs, others = {}, ''
  for entry, id, slot, key in string.gmatch(q.stopping or '', '( ([^|]+)|(%d+)|(%S*))') do
    if id == lease and (not only_slot or tonumber(slot) == only_slot) then
      jobs[#jobs + 1] = {key = key ~= '' and key}
    else
      others = others .. entry
    end
  end
  return jobs, others
end
`;

export const STOPPED = lua`
-- Frees the turns and places that these jobs kept.
local function stopped(lease, only_slot)
  local jobs, others = stopping_in(state, lease, only_slot)
  if #jobs == 0 then return end
  for _, job in ipairs(jobs) do
    local line = job.key and line_of(state, job.key)
    if line then line.turn = line.turn - 1 end
  end
  state.freed = state.freed + #jobs
  state.stopping = others ~= '' and others
  on_commit(function()
    local command = others == '' and {'HDEL', QUEUE, 'stopping'} or {'HSET', QUEUE, 'stopping', others}
    if insist(command) then distrust(state) end
  end)
end
`;
