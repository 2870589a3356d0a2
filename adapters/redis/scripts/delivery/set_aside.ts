/**
 * The Lua code for verdicts that do not fit, because a key has reached Upstash's size limit. Needs `SETTLE`.
 *
 * New keys still have room. So the job moves to a lease of its own, `aside:PLACE:KEY`, and the string
 * `verdict:` with that id keeps its verdict. Its worker is then done with it. When that lease expires, an
 * exchange tries the verdict again, and the handler is not called.
 *
 * Undoing a single verdict takes a copy of the script's state. So all of this only runs while the queue has
 * the field `full`, which is `TIME|KEY` of the last refusal. The script that first sets it fails.
 *
 * @module
 */
import { KEY_FULL } from "../../connection/errors.ts";
import { MAX_STEP_JOBS } from "../../connection/steps.ts";
import { lua } from "../base/lua.ts";

/** Counts and searches read every lease. So beyond this many verdicts, the queue waits for room. */
export const MAX_SET_ASIDE = 500;
/** A verdict waits for a lease, but at most this long, in milliseconds. */
const MAX_WAIT_MS = 30_000;
/** Each try costs commands. So a verdict waits at least this long for each other one, in milliseconds. */
const WAIT_PER_VERDICT_MS = 1_000;
/** Deletes a verdict that has lost its job, in milliseconds. */
const KEEP_VERDICT_MS = 30 * 86_400_000;
/** The field `full` stays this long, so that the failed request finds it when it is resent. */
const KEEP_FULL_MS = 10_000;

export const SET_ASIDE = lua`
local function next_try_at(verdict)
  local wait = math.max(math.min(tonumber(lease_ms) or math.huge, ${MAX_WAIT_MS}), ${WAIT_PER_VERDICT_MS} * aside_in(state).count)
  -- A retry that is due needs no room among the delayed jobs.
  return whole(math.min(now() + wait, (verdict.due or 0) > now() and verdict.due or math.huge))
end

-- Settles jobs whose lease may have ended. Returns their letters.
local function settle_in(id, verdicts)
  local open = try('LINDEX', lease_key(id), 0)
  if not open then return 'l' end
  if error_in(open) then return remembered(id, verdicts) end
  on_undo(forget_events)
  return settle_each(id, tonumber(open), {}, verdicts)
end

-- Returns the letter of a verdict that is done.
local function set_aside(id, verdict, refusal)
  local slot, lease = verdict.slot, lease_key(id)
  local record = call('LINDEX', lease, slot)
  -- The handler of a save still runs, and only a resent request says what follows a signal.
  local needs_worker = contains('sp', verdict.kind) or verdict.seen and not verdict.otherwise or
    verdict.continues and lacks_save(id, record, verdict)
  -- Under a limit of 1, results and follow-ups are stored in the order of their jobs.
  local is_ack = contains('ak', verdict.kind)
  if needs_worker or is_ack and rules_of(state).running == 1 or aside_in(state).count >= ${MAX_SET_ASIDE} then
    fail(refusal)
  end
  local key = state.keys and not verdict.keeps_turn and select(2, marks(record))
  -- Touching the line also lets its next job run.
  if key and (line_of(state, key).most or state.most) == 1 and is_ack then key = nil end
  local own = 'aside:' .. whole(places(state, 1)) .. ':' .. (key or '')
  count_aside(aside_in(state), own, 1)
  for _, one in ipairs({verdict, verdict.otherwise}) do
    one.slot = 1
    one.continues = nil
  end
  if contains('rf', verdict.kind) then verdict.due = now() + verdict.number end
  store({'ZADD', LEASES, next_try_at(verdict), own}, {'ZREM', LEASES, own},
    {'SET', PREFIX .. 'verdict:' .. own, cjson.encode(verdict), 'PX', '${KEEP_VERDICT_MS}'},
    {'UNLINK', PREFIX .. 'verdict:' .. own},
    {'RPUSH', lease_key(own), 1, with_appended(id, {record}, slot)[1]}, {'UNLINK', lease_key(own)})
  free_slots(id, {slot}, tonumber(call('LINDEX', lease, 0)))
  state.freed = state.freed - 1
  commit()
  change.obstacles = change.obstacles or {}
  table.insert(change.obstacles, {id_of(record) or '', '', change.full_key})
  return 'd'
end

-- Like settle_each. If a key is full, it settles the verdicts one by one, and sets aside those that do not fit.
local function settle_or_set_aside(id, verdicts)
  local done = {}
  local refusal = optional(function() done.result = settle_in(id, verdicts) end)
  if not refusal then return done.result end
  if not contains(refusal, '${KEY_FULL}') then fail(refusal) end
  if #verdicts == 1 then return set_aside(id, verdicts[1], refusal) end
  local letters, length = '', ''
  for _, verdict in ipairs(verdicts) do
    local result = settle_or_set_aside(id, {verdict})
    letters = letters .. string.sub(result, 1, 1)
    length = string.match(result, '%d+') or length
  end
  return letters .. length
end

-- Tries a verdict again. Returns its work, in moved jobs.
local function try_again(id)
  local key = PREFIX .. 'verdict:' .. id
  local verdict = cjson.decode(call('GET', key) or '{}')
  if verdict.due then verdict.number = math.max(0, verdict.due - now()) end
  local refusal = optional(function()
    count_aside(aside_in(state), id, -1)
    if verdict.kind and settle_in(id, {verdict}) == 'u' then settle_in(id, {verdict.otherwise}) end
    -- Its verdict has expired, or a stopped script has stored only a part.
    if call('ZSCORE', LEASES, id) then take_back(id, true) end
    on_commit({'UNLINK', key})
    state.has_caught_up = true
  end)
  if refusal then insist({'ZADD', LEASES, next_try_at(verdict), id}) end
  return 5 + #(verdict.follow_ups or {})
end

-- Tries the verdicts that are due. Deletes the field full once nothing waits for room.
local function retry_set_aside()
  local work = 0
  for _, id in ipairs(call('ZRANGEBYSCORE', LEASES, '-inf', whole(now()), 'LIMIT', 0, ${MAX_STEP_JOBS})) do
    if is_aside(id) and work < ${MAX_STEP_JOBS} then work = work + try_again(id) end
  end
  local is_over = work > 0 or now() > leading_number(state.full) + ${KEEP_FULL_MS}
  if is_over and aside_in(state).count == 0 then try('HDEL', QUEUE, 'full') end
end
`;
