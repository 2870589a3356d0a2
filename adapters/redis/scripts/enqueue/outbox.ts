/**
 * The Lua code for follow-ups that are too many for one script. Needs `FOLLOW_UPS`.
 *
 * Their verdict stores them in its queue's list `outbox`, so it still takes effect as a whole or not at all.
 * An entry is `PLACE|JSON`, with the follow-ups of one step. The field `outbox` names their queues.
 *
 * Each exchange adds the first entries to their queues, and the verdict's request has enough steps for all.
 * If its worker dies, the next claims add the rest, and take no job until then.
 *
 * @module
 */
import { MAX_STEP_JOBS } from "../../connection/steps.ts";
import { lua } from "../base/lua.ts";

export const OUTBOX = lua`
-- How many more follow-ups this script may take from the outbox.
local quota = {left = ${MAX_STEP_JOBS}}

local function add_to_outbox(follow_ups)
  change.is_logged = true
  local targets = state.outbox or '|'
  for _, follow_up in ipairs(follow_ups) do
    if not contains(targets, '|' .. follow_up.queue .. '|') then targets = targets .. follow_up.queue .. '|' end
  end
  if targets ~= state.outbox then set_field(state, 'outbox', targets) end
  local entries = {}
  for first = 1, #follow_ups, ${MAX_STEP_JOBS} do
    local some = {unpack(follow_ups, first, math.min(first + ${MAX_STEP_JOBS - 1}, #follow_ups))}
    entries[#entries + 1] = place(places(state, 1)) .. '|' .. cjson.encode(some)
  end
  push(PREFIX .. 'outbox', entries)
end

-- True for a new job or group. A run's child or successor must exist at once, because a cancel may follow.
local function can_wait(follow_up, run_id)
  if follow_up.when == 'open' then return true end
  local head = follow_up.group == '' and string.match(follow_up.when, '^%d[%w=]*')
  return head and not contains(head, 'c') and
    not (run_id and string.sub(follow_up.record, 9, 9 + #run_id) == run_id .. '|')
end

-- True if an ack's follow-ups would overtake those that wait for the same queue.
local function would_overtake(verdict)
  if not state.outbox or state.runs or not contains('ak', verdict.kind) then return false end
  for _, follow_up in ipairs(verdict.follow_ups) do
    if contains(state.outbox, '|' .. follow_up.queue .. '|') then return true end
  end
end

-- Puts each follow-up of a job's verdict into the outbox, or else into the list direct.
local function route_follow_ups(record, verdict, direct)
  if not verdict.follow_ups[1] then return end
  local uses_outbox = verdict.is_large or would_overtake(verdict)
  local later, whens, run_id = {}, {}, uses_outbox and (state.runs or verdict.seen) and id_of(record)
  for _, follow_up in ipairs(verdict.follow_ups) do
    if uses_outbox and can_wait(follow_up, run_id) then
      later[#later + 1] = follow_up
    else
      direct[#direct + 1] = follow_up
      whens[#whens + 1] = follow_up.when
    end
  end
  guard_ids(whens, 1)
  if later[1] then add_to_outbox(later) end
  if verdict.is_large then quota.left = 0 end
end

local function send_first_entry()
  local entry, following = unpack(call('LRANGE', PREFIX .. 'outbox', 0, 1))
  if entry then
    local follow_ups = cjson.decode(string.sub(entry, contains(entry, '|') + 1))
    for _, follow_up in ipairs(follow_ups) do
      local _, refusal = reach(follow_up.queue)
      if refusal then fail(refusal) end
    end
    -- A change costs about as much as ten jobs.
    quota.left = quota.left - math.max(10, #follow_ups)
    on_undo(forget_events)
    pop(PREFIX .. 'outbox', 1, entry)
    add_follow_ups(follow_ups)
  end
  if following then return end
  on_commit({'HDEL', QUEUE, 'outbox'})
  state.outbox = false
end

-- Takes a step. Sets state.refusal if Redis refuses the jobs, which then stay in the outbox.
local function send_outbox()
  while state.outbox and quota.left > 0 and not state.refusal do
    change.is_logged = true
    state.refusal = optional(send_first_entry)
  end
end
`;
