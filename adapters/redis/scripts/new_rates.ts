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

-- Lets no key wait for more than one interval of the rate, or at all if there is no rate.
local function under_new_key_rate(rate)
  local latest = whole(math.ceil(now() + (rate and rate.perMs * ${PERIOD_FACTOR} / rate.jobs or 0)))
  local found = call('ZRANGEBYSCORE', PACES, '(' .. latest, '+inf', 'WITHSCORES')
  local starts_by_key, paces, jobs = {}, {}, {}
  for i = 1, #found, 2 do
    starts_by_key[found[i]] = tonumber(found[i + 1])
    add_pair(paces, latest, found[i])
  end
  for _, record in ipairs(paced_jobs(starts_by_key)) do add_pair(jobs, latest, record) end
  -- The jobs come first, because only the old paces lead to them.
  in_parts(must, 'ZADD', DELAYED, jobs)
  if #jobs > 0 and indexed_keys[DELAYED] then insist({'UNLINK', DELAYED .. ':ids'}) end
  if rate then in_parts(must, 'ZADD', PACES, paces) else insist({'UNLINK', PACES}) end
  -- A recount may have read the old paces.
  state.lines = nil
end
`;
