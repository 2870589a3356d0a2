import { REMEMBER_REQUEST_MS } from "../../../kit/remembered.ts";
import { INFO, PERMISSIONS } from "../admin/checks.ts";
import { lua } from "../base/lua.ts";
import { script } from "../base/script.ts";
import { GROUPS } from "../messages/groups.ts";
import { ADD } from "./add.ts";
import { FAST_ENQUEUE } from "./fast_enqueue.ts";

/**
 * Stores a part of an enqueue that is too large for one request. Sending it again replaces it. The first
 * write adds something: only then does Redis refuse the script when its memory is full.
 *
 * Arguments: generation, request id, number of the part, how long to keep it in milliseconds, then pairs as
 * for ENQUEUE. Reply: `ok`.
 */
export const STAGE = script(
  [],
  lua`
local request, part, keep_ms = arg(), arg(), arg()
local key, items = PREFIX .. 'part:' .. request .. ':' .. part, {}
for item in arg do items[#items + 1] = item end
change.brings_jobs = true
local stale = must({'RPUSH', key, ''})
on_undo({'DEL', key})
must({'PEXPIRE', key, keep_ms})
in_parts(must, 'RPUSH', key, items)
must({'LPOP', key, stale})
return {'ok'}
`,
);

/**
 * Enqueues all jobs or none.
 *
 * The first enqueue of a queue handle also checks Redis, so that a producer need not open the queue. If jobs
 * would not be safe there, nothing is enqueued.
 *
 * Arguments: generation; what to check (any of the words `eviction` and `persistence`); the name for
 * `check_permissions`; the generation to set if there is none; request id; dedupe window in milliseconds;
 * number of stored parts, or the key that the previous step of this enqueue has set. Then the jobs, as `add`
 * takes them. A group to store is `open` and its text.
 *
 * Reply: `ok`, the generation, and the digit of `add` for each job, or `''` if there is no
 * duplicate. Then the section `persistence` of INFO after a check, and the queues with messages. If the check
 * failed: `unsafe`, the section `memory` of INFO, and the denied commands.
 */
export const ENQUEUE =
  FAST_ENQUEUE +
  script(
    [INFO, PERMISSIONS, ADD, GROUPS],
    lua`
local checks, check_name, founding, request, window, earlier = arg(), arg(), arg(), arg(), arg(), arg()
local parts, is_later_step = tonumber(earlier) or 0, not tonumber(earlier)
if is_later_step and call('EXISTS', PREFIX .. earlier) == 0 then return {'incomplete'} end
-- A Redis whose memory had room for the first step takes the others too.
change.brings_jobs = not is_later_step
local refusal = not state.generation and optional(function() create(state, founding) end)
if refusal then return is_denied(refusal) and {'unsafe', '', 'HSET'} or {err = refusal} end
local denied, full = check_permissions(check_name)
if denied ~= '' then return {'unsafe', '', denied} end
if full then return full end
if contains(checks, 'eviction') then
  local memory = info('memory')
  local policy = string.match(memory, 'maxmemory_policy:(%S+)')
  if policy and policy ~= 'noeviction' then return {'unsafe', memory, ''} end
end
local persistence = contains(checks, 'persistence') and info('persistence') or ''

local request_key = PREFIX .. 'request:' .. request
local function part_key(part) return PREFIX .. 'part:' .. request .. ':' .. part end
local answer = call('GET', request_key)
if not answer then
  local jobs = {}
  for part = 1, parts do
    local list = call('LRANGE', part_key(part), 0, -1)
    if #list == 0 then return {'incomplete'} end
    for _, item in ipairs(list) do jobs[#jobs + 1] = item end
  end
  for item in arg do jobs[#jobs + 1] = item end

  guard_ids(jobs, 2)
  -- The last step may have one job of many.
  if is_later_step and not jobs[3] then change.is_logged = true end
  prepare()
  for i = #jobs - 1, 1, -2 do
    if jobs[i] == 'open' then
      table.remove(jobs, i)
      open_group(state, table.remove(jobs, i))
    end
  end
  local digits = add(state, jobs, window)
  if state.lines then open_up() end
  answer = string.find(digits, '[12]') and digits or ''
  set_for(whole(math.max(tonumber(window), ${REMEMBER_REQUEST_MS})), request_key, answer)
  state.news = contains(digits, '0') ~= nil
  conclude()
end
-- A part that cannot be deleted expires.
for part = 1, parts do try('UNLINK', part_key(part)) end
return {'ok', state.generation, answer, persistence, announce_messages()}
`,
  );
