/**
 * The Lua code for jobs that an urgent signal lets past the rates. See `URGENT` in `src/port/signals.ts`.
 *
 * The sorted set `urgent` says when a claim has to look at a job. `track` adds its id whenever it gets a new
 * place. A queue that ever had such a job has the field `urged`. Others pay no command.
 *
 * @module
 */
import { lua } from "../base/lua.ts";

/** One claim looks at this many jobs. */
const MAX_EXAMINED = 16;
/** When to look again at a job whose key has no room, in milliseconds. */
const RECHECK_MS = 1_000;

/** Needs `locate` from `messages/deliver.ts`. */
export const URGENT_JOBS = lua`
-- Returns when to look at a job again, or nothing if track will tell. Returns true if it may run.
local function examine(job)
  if not job or job.lease or job.key == DEAD or not is_urgent(job.record) then return end
  local _, key, in_turn = marks(job.record)
  local line = key and line_of(state, key)
  local due = job.key == DELAYED and tonumber(call('ZSCORE', DELAYED, job.record))
  if due and not (in_turn and math.abs(due - line.starts) < 2) then return due end
  if job.field and state.ordered then return end
  return line and line.turn - line.up >= most_of(state, line) and now() + ${RECHECK_MS} or true
end

-- Removes a job from its place. Returns its record for the lease.
local function take(job)
  local record, _, key = job.record, marks(job.record)
  local line = key and line_of(state, key)
  if job.field then
    leave_line(state, job.field, record)
    line.turn = line.turn + 1
    return record
  end
  on_commit(job.index and {'LREM', job.key, -1, record} or {'ZREM', job.key, record})
  untrack(state, record)
  if line then line.up = line.up - 1 end
  return signed(record, '=')
end

-- Returns when a claim may find an urgent job.
local function next_urgent_at()
  local has_room = state.urged and (rules_of(state).running or math.huge) > state.held - state.freed
  return has_room and select(2, timed(PREFIX .. 'urgent', 0)) or math.huge
end

-- Takes an urgent job, if one may run. Returns its record.
local function take_urgent()
  if not is_due(next_urgent_at()) then return end
  commit()
  local key, wanted = PREFIX .. 'urgent', {}
  for i, id in ipairs(call('ZRANGEBYSCORE', key, '-inf', whole(now()), 'LIMIT', 0, ${MAX_EXAMINED})) do wanted[i] = {id = id} end
  for _, one in ipairs(locate(wanted) and wanted or {}) do
    local at = examine(one.job)
    local record = at == true and take(one.job)
    if record then
      on_commit(function() write({'ZREM', key, one.id}) end)
      return record
    end
    write(at and {'ZADD', key, whole(at), one.id} or {'ZREM', key, one.id})
  end
end
`;
