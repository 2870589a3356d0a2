import { MAX_STEP_BYTES, MAX_STEP_JOBS } from "../../connection/steps.ts";
import { lua } from "../base/lua.ts";
import { script } from "../base/script.ts";
import { NEW_RATES } from "../limits/new_rates.ts";
import { LAST_STAGE } from "../storage/recount.ts";
import { INFO, PERMISSIONS } from "./checks.ts";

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
  if state.keys and state.key_rate and not state.outdated then
    set_field(state, 'outdated', cjson.encode(state.key_rate))
  end
  forget_outlook(DELAYED)
  -- The new rules may need a counter.
  local old = state.rules
  state.rules = rules
  save_logs()
  state.rules = old
  if rules == '{}' then
    on_commit({'HDEL', QUEUE, 'rules'})
    state.rules = false
  else
    set_field(state, 'rules', rules)
  end
  state.decoded_rules = nil
  under_new_rate(rules_of(state).rate)
  leave_old_rate()
  -- The old limit may have held jobs back. conclude calls those of the touched keys.
  if had_limit and state.keys then
    local most = math.min(${MAX_STEP_JOBS}, math.ceil(${MAX_STEP_BYTES} / state.largest))
    local records = in_line(state, 0, most - 1)
    local keys = keys_of(records)
    -- The next scripts call the others. A walk in an earlier stage gets there by itself.
    local purpose, stage = string.match(state.walk or 'call ${LAST_STAGE}', '(%a+ )(%d)')
    if #records == most and stage == '${LAST_STAGE}' then set_last(state, 'walk', purpose .. stage .. ' 0') end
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
  if rules_of(state).running then save_held(state, (count_held(true))) end
  conclude()
end
return {'ok', state.generation, info('stats'), info('memory'), state.memo or '', info('persistence'), denied}
`,
);
