/**
 * The script behind `claim`, `settle`, `renew` and `exchange`. It is one script, so that Redis has to learn
 * only one during a worker's life.
 *
 * @module
 */

import { INFO } from "../admin/checks.ts";
import { exposing, lua } from "../base/lua.ts";
import { script } from "../base/script.ts";
import { ADD } from "../enqueue/add.ts";
import { ARRIVALS } from "../enqueue/arrivals.ts";
import { FOLLOW_UPS } from "../enqueue/follow_ups.ts";
import { OUTBOX } from "../enqueue/outbox.ts";
import { NEW_RATES } from "../limits/new_rates.ts";
import { URGENT_JOBS } from "../limits/urgent.ts";
import { MESSAGES } from "../messages/deliver.ts";
import { GROUPS } from "../messages/groups.ts";
import { ENDED } from "../storage/ended.ts";
import { HISTORY } from "../storage/history.ts";
import { RECORD_WRITES } from "../storage/record_writes.ts";
import { SIGNAL_NAMES } from "../storage/waits.ts";
import { CLAIM } from "./claim.ts";
import { FAST_PATH } from "./fast_path.ts";
import { ENDING_LEASES } from "./leases.ts";
import { PICK } from "./pick.ts";
import { SAVES } from "./saves.ts";
import { SET_ASIDE } from "./set_aside.ts";
import { SETTLE } from "./settle.ts";

/**
 * Arguments: generation; lease in milliseconds; `=` and the memo to store, or `''`; number of leases to
 * settle, and each; number of leases to renew, and each; `1` to read INFO; number of jobs to claim; the
 * lease's id; the most bytes of all records, and of one; the most jobs with keys; the history to write.
 *
 * Reply: `ok`, the results of each settled lease, those of the renewals, the sections `stats` and `memory` of
 * INFO, the milliseconds until more jobs may be ready, the records, the field `cancelled` if leases were
 * renewed, the result of `record_summary` after a claim, and that of `write_history`. If follow-ups could not
 * reach their queues, a list follows with the id of each dead letter and the JSON of the reason. For a
 * verdict that was set aside, it has the job's id, `''` and the full key. After a claim under a rate, that
 * list is always there, and the time of the claim follows it. If follow-ups were plain duplicates, a list
 * with the queue and the id of each comes last, and the time may be 0.
 */
export const EXCHANGE = script(
  [
    exposing(["undelay", "move_inbox", "move_source"], ARRIVALS),
    ENDED,
    ADD,
    GROUPS,
    SIGNAL_NAMES,
    MESSAGES,
    ENDING_LEASES,
    exposing(
      ["settle", "settle_or_set_aside", "retry_set_aside", "send_outbox"],
      exposing(["why_unreachable", "add_follow_ups"], RECORD_WRITES + FOLLOW_UPS) +
        exposing(["route_follow_ups"], OUTBOX) +
        SAVES +
        exposing(["settle_each", "free_slots", "remembered"], SETTLE) +
        SET_ASIDE,
    ),
    exposing(
      ["claim"],
      exposing(["pick"], PICK) + exposing(["take_urgent", "next_urgent_at"], URGENT_JOBS) + CLAIM,
    ),
    exposing(["leave_old_rate"], NEW_RATES),
    INFO,
    HISTORY,
  ],
  lua`
prepare()
if state.outdated and (optional(leave_old_rate) or change.blocked) then state.outdated = false end
if state.full then retry_set_aside() end
for i = #settled + 1, to_settle do settled[i] = settle(state.full and settle_or_set_aside) end
send_outbox()
-- A move cannot go on without the outbox.
if lease_ms == '' and state.refusal then fail(state.refusal) end
-- A step without a lease only catches up.
if lease_ms == '0' and state.related then state.has_messages = true end
deliver_messages()

-- A letter for each lease: h if it is held, l if it is lost.
local renewed = ''
for _ = 1, tonumber(arg()) do
  local id = arg()
  local is_held = call('ZSCORE', LEASES, id)
  if is_held then must({'ZADD', LEASES, now() + lease_ms, id}) end
  renewed = renewed .. (is_held and 'h' or 'l')
end

-- The memo is only a hint, so the exchange goes on without it.
if memo then set_last(state, 'memo', memo) end

local verify = arg() == '1'
local stats, memory = verify and info('stats') or '', verify and info('memory') or ''

local request = {
  max = tonumber(arg()), id = arg(), most_bytes = tonumber(arg()), most_record = tonumber(arg()),
  most_keyed = tonumber(arg()),
}
local records, next_due = {}, nil
if request.max > 0 then records, next_due = claim(request) end
-- The claim may have buried a member.
update_groups()
local has_upkeep = state.walk or state.outdated or state.outbox and not state.refusal
if state.has_messages and not state.refusal or has_upkeep and next_due then next_due = 0 end

conclude(#records, #records < request.max and next_due ~= 0)
announce_messages()
local reply = exchange_reply(records, next_due, renewed, stats, memory, write_history())
local is_catching_up = state.outbox and not state.refusal or state.has_caught_up and next_due == 0
if is_catching_up and #records == 0 then reply[6] = 'outbox' end
reply[11] = change.obstacles or (request.rated_at or state.duplicates) and {} or nil
reply[12] = request.rated_at or state.duplicates and 0 or nil
reply[13] = state.duplicates
return reply
`,
  FAST_PATH,
);
