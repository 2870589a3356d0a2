import { DATABASE_FULL } from "../../connection/errors.ts";
import { lua } from "../base/lua.ts";
import { script } from "../base/script.ts";

/** An overview checks for room once the next job is this old, in milliseconds. */
const PROBE_AFTER_MS = 10_000;

/**
 * Counts the jobs. Arguments: generation; `1` to read the history too.
 *
 * Reply: `ok`, the numbers of ready, delayed, held and dead jobs, the milliseconds until a pause ends, how
 * many of the ready jobs wait for their key, the rules as JSON or `''`, when the next job was enqueued or
 * `''`, the field `full` (with no key for the database) or `''`, the note of the last drain or `''`, the three
 * times of `Overdue` or `''`, and the history. A pause with no end is -1, and none is 0. Bodies in the inbox
 * and in the source have no time.
 */
export const SIZES = script(
  [],
  lua`
local BATCH, NOTE = PREFIX .. 'batch', PREFIX .. 'drain'
local is_overview, common = arg() == '1', {ready(1), DELAYED, LEASES, DEAD}
if is_overview then common[#common + 1] = NOTE end
local exists, has_rare = existing(common, {ready(0), ready(2), RETURNED, INBOX, BATCH, SOURCE})
local function count(command, key, ...) return (has_rare or exists[key]) and call(command, key, ...) or 0 end
local function first_of(key, min, max) return call('ZRANGEBYSCORE', key, min, max, 'LIMIT', 0, 1)[1] end

local due, returned = count('ZCOUNT', DELAYED, '-inf', whole(now())), count('ZCARD', RETURNED)
local waiting = state.keys and call('ZCARD', WAITING) or 0
local total = due + returned + waiting + count('LLEN', INBOX) + (SOURCE and count('LLEN', SOURCE) or 0)
local first
for level = 0, 2 do
  local length = count('LLEN', ready(level))
  total = total + length
  if not first and returned > 0 then first = first_of(RETURNED, scores_of(level)) end
  if not first and length > 0 then first = call('LINDEX', ready(level), 0) end
end
local job_due
if not first and due > 0 then first, job_due = unpack(call('ZRANGE', DELAYED, 0, 0, 'WITHSCORES')) end
if not first and waiting > 0 then first = in_line(state, 0, 0)[1] end
local oldest = string.match(first or '', '^%d+|(%d+)|') or ''

local held, lease_end = 0, nil
if exists[LEASES] then held, lease_end = count_held() end
held = held + math.floor(count('LLEN', BATCH) / 2)
local delayed, dead = count('ZCARD', DELAYED) - due, count('HLEN', DEAD)
local pause_ms = state.paused == '1' and -1 or state.paused and tonumber(state.paused) - now() or 0
local history = is_overview and call('LRANGE', PREFIX .. 'history', 0, -1) or {}
local drain_note = exists[NOTE] and call('GET', NOTE) or ''
local function overdue(time) return time and tonumber(time) <= now() and whole(now() - tonumber(time)) or '' end
local full = total + held > 0 and state.full or ''
-- A full database cannot store that it is full. This write changes nothing, because the key exists.
if is_overview and state.generation and now() - (tonumber(oldest) or now()) > ${PROBE_AFTER_MS} then
  if contains(error_in(try('SET', QUEUE, '', 'NX')) or '', '${DATABASE_FULL}') then full = '|' end
end
return {'ok', total, delayed, held, dead, pause_ms, waiting, state.rules or '', oldest, full, drain_note,
  overdue(job_due), overdue(string.match(state.records or '', '^%d+')), overdue(lease_end), history}
`,
);
