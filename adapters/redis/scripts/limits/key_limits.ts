/**
 * The script that changes and lists the limits of single keys.
 *
 * The hash `limits` has each key's limit as JSON. A queue that ever had one has the field `limited`, and others
 * pay no command. That field is the longest period of these limits' rates so far, or 0. It says for how long
 * `paces` has to remember a key.
 *
 * @module
 */
import { MAX_LIMITED_KEYS } from "../../../../src/broker.ts";
import { lua } from "../base/lua.ts";
import { script } from "../base/script.ts";
import { NEW_RATES } from "./new_rates.ts";

/**
 * Arguments: generation; the key; its limit as JSON, or `''`. Reply: `ok`, and 0 if too many keys have one.
 *
 * Without a key, the reply is `ok`, all keys that have a limit, and their limits.
 */
export const KEY_LIMITS = script(
  [NEW_RATES],
  lua`
local LIMITS, key, text = PREFIX .. 'limits', arg(), arg()
if not key then
  local keys = state.limited and call('HKEYS', LIMITS) or {}
  return {'ok', keys, read_many('HMGET', LIMITS, keys)}
end

local old = call('HGET', LIMITS, key)
if not old and text == '' then return {'ok', 1} end
if not old and call('HLEN', LIMITS) >= ${MAX_LIMITED_KEYS} then return {'ok', 0} end

prepare()
rules_of(state)
save_logs()
local old_rate, rate = old and cjson.decode(old).rate, text ~= '' and cjson.decode(text).rate
local longest = whole(math.max(tonumber(state.limited or 0), rate and rate.perMs or 0))
if longest ~= state.limited then set_field(state, 'limited', longest) end
under_new_key_rate(old_rate or state.key_rate, rate or state.key_rate, key)
must(text == '' and {'HDEL', LIMITS, key} or {'HSET', LIMITS, key, text})
commit()
-- A recount may have read the old limit. conclude calls the next job of a touched key.
state.lines = nil
if state.keys then line_of(state, key) end
state.news = true
conclude()
return {'ok', 1}
`,
);
