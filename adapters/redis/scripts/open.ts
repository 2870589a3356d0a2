import { PERIOD_FACTOR } from "../../kit/rate.ts";
import { INFO, PERMISSIONS } from "./checks.ts";
import { lua } from "./lua.ts";
import { script } from "./script.ts";

/** The Lua code that shortens the waits which the old rules of a queue have caused. */
const NEW_RATES = lua`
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

/** New rules take effect at once for the keys of this many jobs, and for the others when one of them ends. */
const MAX_CALLED = 10_000;

/**
 * Opens the queue. Arguments: generation; the generation to set if there is none; `''` if a missing queue is
 * not created; the rules to set as JSON, or `''`; the name for `check_permissions`. A queue exists once it
 * has a generation, or bodies from other producers. Fails if its source is no list.
 *
 * Reply: `absent`, or `ok`, the generation, the sections `stats` and `memory` of INFO, the memo or `''`, the
 * section `persistence`, the denied commands or `''`.
 */
export const OPEN = script(
  [INFO, PERMISSIONS, NEW_RATES],
  lua`
local founding, creates, rules, check_name = arg(), arg(), arg(), arg()

local function set_rules()
  local had_limit = rules_of(state).perKey
  local old = state.key_rate
  if rules == '{}' then
    on_commit({'HDEL', QUEUE, 'rules'})
    state.rules = false
  else
    set_field(state, 'rules', rules)
  end
  forget_outlook(DELAYED)
  state.decoded_rules = nil
  under_new_rate(rules_of(state).rate)
  local new = state.key_rate
  local is_looser = old and (not new or new.perMs / new.jobs < old.perMs / old.jobs)
  if state.keys and is_looser then under_new_key_rate(new) end
  -- The old limit may have held jobs back. conclude calls those of the touched keys.
  if had_limit and state.keys then
    local keys = keys_of((in_line(state, 0, ${MAX_CALLED})))
    load(state, keys)
    for _, key in ipairs(keys) do line_of(state, key) end
  end
  state.news = true
end

if SOURCE then call('LLEN', SOURCE) end
if not state.generation and creates == '' and call('EXISTS', INBOX, unpack(KEYS, 2)) == 0 then
  return {'absent'}
end
create(state, founding)
local denied = check_permissions(check_name)
if rules ~= '' and denied == '' then
  prepare()
  if rules ~= (state.rules or '{}') then set_rules() end
  if rules_of(state).running then save_held(state, count_held(true)) end
  conclude()
end
return {'ok', state.generation, info('stats'), info('memory'), state.memo or '', info('persistence'), denied}
`,
);
