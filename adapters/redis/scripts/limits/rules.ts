/**
 * The Lua code for a queue's rules (`QueueSettings.rules`).
 *
 * The queue's hash holds the rules as JSON. If they limit the running jobs, its field `held` counts these. If
 * they have a rate, `recent` holds the deliveries that count for it, as `kit/rate.ts` describes.
 *
 * @module
 */
import { KEY_SLACK, PERIOD_FACTOR, QUICK_KEY, RATE_GRAIN } from "../../../kit/rate.ts";
import { lua } from "../base/lua.ts";

export const LIMITS = lua`
-- Returns the rules of a queue. Also sets ordered, key_rate, and most: how many jobs of a key may be in turn.
local function rules_of(q)
  if not q.decoded_rules then
    q.decoded_rules = cjson.decode(q.rules or '{}')
    local per_key = q.decoded_rules.perKey or {}
    q.ordered = per_key.ordered
    q.most = q.ordered and 1 or per_key.running or math.huge
    q.key_rate = per_key.rate
  end
  return q.decoded_rules
end

-- Returns the time between two jobs of a key, and how early one may come. See QUICK_KEY in kit/rate.ts.
local function pace_of(rate)
  local ms = rate.perMs
  local period, slack = ms * ${PERIOD_FACTOR}, ms * ${KEY_SLACK}
  if ms >= ${QUICK_KEY.minPeriodMs} and ms <= rate.jobs * ${QUICK_KEY.maxIntervalMs} then
    period = math.max(period, ms + ${QUICK_KEY.extraMs})
    slack = math.max(slack, ${QUICK_KEY.slackMs})
  end
  return period / rate.jobs, slack
end

-- Sets when the next job of a key may be ready. Call it for each delivery.
local function next_of_key(q, line)
  local rate = line.rate or q.key_rate
  if not rate then return end
  local interval, slack = pace_of(rate)
  line.starts = math.max(line.starts, now() - slack) + interval
end

-- Jobs whose verdicts are set aside count as held, but nobody runs them. So each raises the limits by one.
local function is_aside(lease) return string.sub(lease, 1, 6) == 'aside:' end

local function count_aside(aside, lease, more)
  local key = string.sub(lease, string.find(lease, ':', 7, true) + 1)
  aside.count = aside.count + more
  aside.by_key[key] = (aside.by_key[key] or 0) + more
end

local function aside_in(q)
  if q.aside then return q.aside end
  q.aside = {count = 0, by_key = {}}
  for _, id in ipairs(q.full and call('ZRANGE', q.prefix .. 'leases', 0, -1) or {}) do
    if is_aside(id) then count_aside(q.aside, id, 1) end
  end
  return q.aside
end

-- Returns how many jobs of a key may be in turn.
local function most_of(q, line)
  return (line.most or q.most) + (q.full and not q.ordered and aside_in(q).by_key[line.key] or 0)
end

--- Returns the number of held jobs, and when the first lease with one expires.
local function count_held(with_stopping)
  local leases = call('ZRANGE', LEASES, 0, -1, 'WITHSCORES')
  local held, first_end = 0, nil
  for n = 1, #leases, 2 do
    local id = leases[n]
    held = held + (tonumber(try('LINDEX', lease_key(id), 0)) or 0)
    if held > 0 then first_end = first_end or leases[n + 1] end
    if with_stopping then held = held + #stopping_in(state, id) end
  end
  return held, first_end
end

local function save_held(q, held)
  if held ~= q.held then set_last(q, 'held', held) end
  q.held = held
  q.freed = 0
end

-- Returns the periods that still count for the rate, and the sum of their deliveries.
local function recent()
  local periods, counted = {}, 0
  for ends, jobs in string.gmatch(state.recent or '', '(%d+):(%d+)') do
    if tonumber(ends) > now() then
      periods[#periods + 1] = {ends = tonumber(ends), jobs = tonumber(jobs)}
      counted = counted + tonumber(jobs)
    end
  end
  return periods, counted
end

-- Returns how many more jobs the rules allow now, and if none, when they allow the next one.
local function room()
  local rules, free, opens = rules_of(state), math.huge, now()
  if rules.running then
    free = rules.running - state.held + state.freed + aside_in(state).count
    if free <= 0 then return 0, tonumber(call('ZRANGE', LEASES, 0, 0, 'WITHSCORES')[2]) or now() end
  end
  if rules.rate then
    local periods, counted = recent()
    free = math.min(free, rules.rate.jobs - counted)
    for _, period in ipairs(periods) do
      if counted < rules.rate.jobs then break end
      counted = counted - period.jobs
      opens = period.ends
    end
  end
  return math.max(0, free), opens
end

-- Counts deliveries for the rate.
local function delivered(count)
  local rate = rules_of(state).rate
  if not rate or count == 0 then return end
  local periods = recent()
  local grain = math.max(1, math.ceil(rate.perMs * ${RATE_GRAIN}))
  local ends = math.ceil((now() + rate.perMs * ${PERIOD_FACTOR}) / grain) * grain
  local last = periods[#periods]
  if last and last.ends == ends then last.jobs = last.jobs + count
  else periods[#periods + 1] = {ends = ends, jobs = count} end
  for i, period in ipairs(periods) do periods[i] = whole(period.ends) .. ':' .. whole(period.jobs) end
  set_field(state, 'recent', join(periods, ' '))
end
`;
