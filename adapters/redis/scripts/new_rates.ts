import { PERIOD_FACTOR } from "../../kit/rate.ts";
import { lua } from "./lua.ts";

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
local function paced_jobs(starts_by_key)
  local records, is_read = {}, {}
  for _, starts in pairs(starts_by_key) do
    -- The due time was rounded up, and the stored start to three decimals.
    for due = math.ceil(starts), math.floor(starts) + 1 do
      local unread = is_read[due] and {} or call('ZRANGEBYSCORE', DELAYED, whole(due), whole(due))
      for _, record in ipairs(unread) do
        local _, key, in_turn = marks(record)
        if in_turn and math.abs(due - (starts_by_key[key] or 0)) <= 1 then records[#records + 1] = record end
      end
      is_read[due] = true
    end
  end
  return records
end

-- If a rate is looser than the old one, lets no key wait for more than one of its intervals, or at all if there
-- is no rate. It is the rate of own_key, or else that of all keys without one of their own.
local function under_new_key_rate(old, rate, own_key)
  if not (state.keys and old) or rate and rate.perMs / rate.jobs >= old.perMs / old.jobs then return end
  local latest = whole(math.ceil(now() + (rate and rate.perMs * ${PERIOD_FACTOR} / rate.jobs or 0)))
  local found = own_key and {own_key, call('ZSCORE', PACES, own_key) or 0}
    or call('ZRANGEBYSCORE', PACES, '(' .. latest, '+inf', 'WITHSCORES')
  local keys, starts_by_key, paces, jobs = {}, {}, {}, {}
  for i = 1, #found, 2 do keys[#keys + 1] = found[i] end
  local limits = state.limited and not own_key and read_many('HMGET', PREFIX .. 'limits', keys) or {}
  for i, key in ipairs(keys) do
    local starts = tonumber(found[2 * i])
    if starts > tonumber(latest) and not (limits[i] and cjson.decode(limits[i]).rate) then
      starts_by_key[key] = starts
      add_pair(paces, latest, key)
    end
  end
  for _, record in ipairs(paced_jobs(starts_by_key)) do add_pair(jobs, latest, record) end
  -- The jobs come first, because only the old paces lead to them.
  in_parts(must, 'ZADD', DELAYED, jobs)
  if #jobs > 0 and indexed_keys[DELAYED] then insist({'UNLINK', DELAYED .. ':ids'}) end
  if rate or state.limited then in_parts(must, 'ZADD', PACES, paces) else insist({'UNLINK', PACES}) end
  -- A recount may have read the old paces.
  state.lines = nil
end
`;
