import { PERIOD_FACTOR } from "../../../kit/rate.ts";
import { MAX_STEP_JOBS } from "../../connection/steps.ts";
import { lua } from "../base/lua.ts";

/** A job that waits for its key's rate is still found after this many repeated deliveries of that key. */
const MAX_REPEATS = 100;

/** The Lua code that recognises a single job of those that `paced_jobs` finds. */
export const IS_PACED = lua`
local function is_paced(record, due)
  local _, key, in_turn = marks(record)
  local starts = in_turn and tonumber((call('ZSCORE', PACES, key)))
  if not starts then return false end
  local own = state.limited and call('HGET', PREFIX .. 'limits', key)
  local rate = own and cjson.decode(own).rate or (rules_of(state).perKey or {}).rate
  if not rate then return false end
  local interval = pace_of(rate)
  local repeats = math.max(0, math.min(${MAX_REPEATS}, math.ceil((starts - due - 0.1) / interval)))
  return due == math.ceil(starts - repeats * interval - 0.1) or due == math.ceil(starts - repeats * interval + 0.1)
end
`;

/** The Lua code that shortens the waits which the old rules of a queue have caused. */
export const NEW_RATES = lua`
-- See underNewRate in kit/rate.ts.
local function under_new_rate(rate)
  if not rate or not state.recent then return end
  local latest = math.ceil(now() + rate.perMs * ${PERIOD_FACTOR})
  local function shorten(ends) return whole(math.min(tonumber(ends), latest)) .. ':' end
  set_field(state, 'recent', (string.gsub(state.recent, '(%d+):', shorten)))
end

-- Returns the jobs that are delayed until their keys may start again. A retry has a time of its own.
local function paced_jobs(starts_by_key, interval, latest)
  local records, keys_by_due = {}, {}
  for key, last in pairs(starts_by_key) do
    -- Each repeated delivery has moved the key's start by an interval, but not its delayed job.
    for starts = last, math.max(latest, last - ${MAX_REPEATS} * interval), -interval do
      -- The due time was rounded up, and the stored start to three decimals.
      for due = math.ceil(starts - 0.1), math.ceil(starts + 0.1) do
        keys_by_due[due] = keys_by_due[due] or {}
        keys_by_due[due][key] = true
      end
    end
  end
  for due, keys in pairs(keys_by_due) do
    for _, record in ipairs(call('ZRANGEBYSCORE', DELAYED, whole(due), whole(due))) do
      local _, key, in_turn = marks(record)
      if in_turn and keys[key] then records[#records + 1] = record end
    end
  end
  return records
end

-- If a rate is looser than the old one, lets no key wait for more than one of its intervals, or at all if there
-- is no rate. It is the rate of own_key, or else that of all keys without one of their own.
-- Returns true if keys are left for another call.
local function under_new_key_rate(old, rate, own_key)
  if not (state.keys and old) or rate and rate.perMs / rate.jobs >= old.perMs / old.jobs then return end
  local latest = whole(math.ceil(now() + (rate and pace_of(rate) or 0)))
  local starts_by_key, paces, jobs, skipped, has_more = {}, {}, {}, 0, true
  while has_more and #paces == 0 do
    local keys, found = {}, own_key and {own_key, call('ZSCORE', PACES, own_key) or 0}
      or call('ZRANGEBYSCORE', PACES, '(' .. latest, '+inf', 'WITHSCORES', 'LIMIT', skipped, ${MAX_STEP_JOBS})
    for i = 1, #found, 2 do keys[#keys + 1] = found[i] end
    local limits = state.limited and not own_key and read_many('HMGET', PREFIX .. 'limits', keys) or {}
    for i, key in ipairs(keys) do
      local starts = tonumber(found[2 * i])
      if starts > tonumber(latest) and not (limits[i] and cjson.decode(limits[i]).rate) then
        starts_by_key[key] = starts
        add_pair(paces, latest, key)
      end
    end
    skipped = skipped + #keys
    has_more = #keys == ${MAX_STEP_JOBS}
  end
  local paced = paced_jobs(starts_by_key, pace_of(old), tonumber(latest))
  for _, record in ipairs(paced) do add_pair(jobs, latest, record) end
  -- The jobs come first, because only the old paces lead to them.
  in_parts(must, 'ZADD', DELAYED, jobs)
  if #jobs > 0 and indexed_keys[DELAYED] then insist({'UNLINK', DELAYED .. ':ids'}) end
  if rate or state.limited or has_more then in_parts(must, 'ZADD', PACES, paces) else insist({'UNLINK', PACES}) end
  -- A recount may have read the old paces.
  state.lines = nil
  return has_more
end

-- Takes a step of that for the queue's rules. The field 'outdated' has their old rate until all keys are done.
local function leave_old_rate()
  if not state.outdated or change.blocked then return end
  rules_of(state)
  if under_new_key_rate(cjson.decode(state.outdated), state.key_rate) then return end
  insist({'HDEL', QUEUE, 'outdated'})
  state.outdated = false
end
`;
