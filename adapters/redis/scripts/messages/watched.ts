/**
 * The Lua code that reports the changes of jobs that somebody waits for.
 *
 * The queue's field `watched` is the time when its last watch ends, then ` ID|KIND|UNTIL` for each watch. The
 * kind is `e` if only the job's end matters, and otherwise `s`. An empty id stands for all jobs. Every script
 * reads the field with the queue's state, so a queue without watches pays no command.
 *
 * A report is `e ID` or `s ID` on the channel `jobs`. A watch that takes published texts has the kind `p`,
 * and listens on `jobs:ID` instead. The texts arrive there as `p TEXT`. So do its reports, because over HTTP
 * a second channel would take a second connection.
 *
 * @module
 */
import { HEAD } from "../base/head.ts";
import { lua } from "../base/lua.ts";

/** A field that has this many characters watches all jobs, instead of growing further. */
const MAX_LENGTH = 4_000;

/**
 * Arguments: generation; the job's id; the kind; for how many milliseconds.
 * Reply: `ok`, 1 if the job may have ended.
 */
export const WATCH_JOB =
  HEAD +
  lua`
local id, kind, ends = arg(), arg(), now() + arg()
if not state.generation then return {'absent'} end
-- No end would delete this watch. Only with NewJob.unique can a newer job run beside the one that is done.
if state.kept and state.keys ~= '2' and call('EXISTS', PREFIX .. 'done:' .. id) == 1 then return {'ok', 1} end
-- Callers with other kinds read the job anyway.
local may_have_ended = kind ~= 'e' or state.keys == '2' or
  call('ZRANGEBYLEX', DEAD_IDS, '[' .. id .. '|', '(' .. id .. '}')[1]
local last, from = string.match(state.watched or '0', '^(%d+)()')
local entries = string.sub(state.watched or '', from)
if #entries > ${MAX_LENGTH} then id = '' end
entries = string.gsub(entries, ' ([^|]*)|(.)|(%d+)', function(other, other_kind, time)
  local is_same = other == id and other_kind == kind
  if is_same then ends = math.max(ends, tonumber(time)) end
  return (is_same or tonumber(time) <= now()) and ''
end)
local entry = ' ' .. id .. '|' .. kind .. '|' .. whole(ends)
call('HSET', QUEUE, 'watched', whole(math.max(ends, tonumber(last))) .. entries .. entry)
return {'ok', may_have_ended and 1 or 0}
`;

export const REPORT = lua`
-- Reports a change of a job, if it is watched. An end also ends its watches. A lost report only delays a caller.
local function report(record, is_end)
  local watched = state.watched
  local id = watched and id_of(record)
  if not id then return end
  local function has(kind) return contains(watched, ' ' .. id .. kind) or contains(watched, ' ' .. kind) end
  local text = (is_end and 'e ' or 's ') .. id
  if has('|s') or is_end and has('|e') then try('PUBLISH', PREFIX .. 'jobs', text) end
  if has('|p') then try('PUBLISH', PREFIX .. 'jobs:' .. id, text) end
  if not (is_end and contains(watched, ' ' .. id .. '|')) then return end
  watched = string.gsub(watched, ' ([^|]*)|%S+', {[id] = ''})
  state.watched = contains(watched, ' ') and watched
  if state.watched then try('HSET', QUEUE, 'watched', watched) else try('HDEL', QUEUE, 'watched') end
end
`;
