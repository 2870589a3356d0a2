/**
 * The script that lists jobs.
 *
 * @module
 */

import { ARRIVALS } from "./arrivals.ts";
import { MAX_BYTES_PER_SCRIPT } from "./head.ts";
import { lua } from "./lua.ts";
import { APPENDED } from "./saves.ts";
import { script } from "./script.ts";

/** People inspect a queue rarely, so a peek may move more than a claim. */
const MAX_PEEKED_INBOX_BYTES = 4 * MAX_BYTES_PER_SCRIPT;
const MAX_PEEKED_SOURCE = 1_000;
/** Without bodies, a peek may look at this many times more bytes. */
const HEADS_BYTES = 8;
/** One request of a search looks at this many jobs or bytes. That blocks Redis for about 20 ms. */
const MAX_SEARCHED = 4_000;
const MAX_SEARCHED_BYTES = 1_500_000;

/**
 * Arguments: generation; state; limit; how many jobs to skip; the most bytes, roughly; `1` for bodies; `1`
 * for the newest dead letters first; the text to search for in lower case, as JSON; a factor for the
 * size of a search.
 *
 * Reply: `ok`, the records, how many were seen, and `1` if there are more. A delayed job is followed by its
 * due time. A dead or finished one begins with a line of its time and its error or result.
 *
 * Jobs appear in the order of the next claims: jobs that have come due follow the ready ones of their level,
 * and jobs that wait for their key come last. Bodies in the inbox and in the source are turned into jobs
 * first, because they need ids. In a search, jobs that have come due follow all levels, because they are read
 * in parts.
 */
export const PEEK = script(
  [ARRIVALS, APPENDED],
  lua`
local where, limit, skip, reply_bytes = arg(), tonumber(arg()), tonumber(arg()), tonumber(arg())
local with_bodies, newest, wanted_json = arg() == '1', arg() == '1', arg()
local wanted = cjson.decode(wanted_json)
local searches = wanted ~= ''
local is_key = arg() == '1'
local scale = tonumber(arg()) or 1
local most_seen = searches and scale * ${MAX_SEARCHED} or math.huge
local most_bytes = searches and scale * math.min(reply_bytes, ${MAX_SEARCHED_BYTES}) or
  reply_bytes * (with_bodies and 1 or ${HEADS_BYTES})
local page = {found = {}, to_skip = skip, shown = 0, seen = 0, bytes = 0, more = 0}

-- Returns the text before the body, and where the record begins in it.
local function head_of(text)
  local start = (where == 'dead' or where == 'done') and (contains(text, '\n') or 0) + 1 or 1
  return string.sub(text, 1, string.find(text, '\n', start, true) or 0), start
end

-- Only ASCII letters match in either case. In gopher-lua, string.lower would change others too.
local function has(text) return text and contains(string.gsub(text, '[A-Z]+', string.lower), wanted) end
local lowered, lowered_json = string.lower(wanted), string.lower(string.sub(wanted_json, 2, -2))

-- True if the id, key or error of a job contains the wanted text.
local function matches(record)
  if is_key then return contains(record, '=' .. wanted .. '|') or contains(record, '>' .. wanted .. '|') end
  local head, start = head_of(record)
  -- Most jobs do not contain it anywhere before their body, as it is or as JSON.
  local text = string.lower(head)
  if not (contains(text, lowered_json) or contains(text, lowered)) then return false end
  local id, rest = string.match(head, '^%d+|%d+|%d+|.|.|.|([^|]+)|[ ~]?()', start)
  if id and (has(id) or has((string.match(head, '^[=>]([^|]+)|', rest)))) then return true end
  local reason = where == 'dead' and string.match(head, '^%d+|()"')
  return reason and has(cjson.decode(string.sub(head, reason, start - 2)))
end

local function has_room()
  return page.shown < limit and (page.seen == 0 or page.bytes < most_bytes and page.seen < most_seen)
end

-- Adds jobs of one place to the page. It fetches no more at a time than fit if each is the largest.
local function look(count, fetch)
  local from, width = math.min(page.to_skip, count), where == 'delayed' and 2 or 1
  page.to_skip = page.to_skip - from
  while from < count and has_room() do
    local fitting = math.max(1, math.floor((most_bytes - page.bytes) / state.largest))
    local needed = searches and most_seen - page.seen or limit - page.shown
    local some = fetch(from, math.min(fitting, needed, count - from))
    if #some == 0 then return end
    for i = 1, #some, width do
      local record = some[i] or SETTLED
      from = from + 1
      page.seen = page.seen + 1
      local is_shown = record ~= SETTLED and (not searches or matches(record))
      if is_shown then record = attach(record, where == 'dead' and (contains(record, '\n') or 0) + 1) end
      page.bytes = page.bytes + #record
      if is_shown then
        page.shown = page.shown + 1
        table.insert(page.found, with_bodies and record or head_of(record))
        if width == 2 then table.insert(page.found, some[i + 1]) end
        if page.shown == limit then break end
      end
    end
  end
  if from < count then page.more = 1 end
end

local function look_at_scores(key, min, max)
  local options = where == 'delayed' and {'WITHSCORES'} or {}
  look(call('ZCOUNT', key, min, max), function(at, n)
    return call('ZRANGEBYSCORE', key, min, max, 'LIMIT', at, n, unpack(options))
  end)
end

local function look_at_list(key)
  look(call('LLEN', key), function(at, n) return call('LRANGE', key, at, at + n - 1) end)
end

local function look_at_lease(id)
  -- An ended lease is no list.
  local length = tonumber(try('LLEN', lease_key(id))) or 0
  look(math.max(0, length - 1), function(at, n)
    return with_appended(id, call('LRANGE', lease_key(id), at + 1, at + n), at + 1)
  end)
end

if where == 'ready' then
  if skip == 0 then
    optional(function()
      move_inbox(limit, ${MAX_PEEKED_INBOX_BYTES})
      move_source(math.min(limit, ${MAX_PEEKED_SOURCE}))
    end)
  end
  local due = searches and {} or call('ZRANGEBYSCORE', DELAYED, '-inf', whole(now()), 'LIMIT', 0, skip + limit)
  for i, list in ipairs(by_level(due)) do
    look_at_scores(RETURNED, scores_of(i - 1))
    look_at_list(ready(i - 1))
    look(#list, function(at) return {list[at + 1]} end)
  end
  if searches then look_at_scores(DELAYED, '-inf', whole(now())) end
  look(state.keys and call('ZCARD', WAITING) or 0, function(at, n) return in_line(state, at, at + n - 1) end)
elseif where == 'delayed' then
  look_at_scores(DELAYED, '(' .. whole(now()), '+inf')
elseif where == 'held' then
  for _, id in ipairs(call('ZRANGE', LEASES, 0, -1)) do
    look_at_lease(id)
    if page.more == 1 then break end
  end
elseif where == 'done' then
  look(call('ZCARD', DONE), function(at)
    return {call('GET', PREFIX .. 'done:' .. call('ZRANGE', DONE, -at - 1, -at - 1)[1])}
  end)
else
  look(call('ZCARD', DEAD_ORDER), function(at, n)
    local fields = call('ZRANGE', DEAD_ORDER, at, at + n - 1, unpack(newest and {'REV'} or {}))
    return read_many('HMGET', DEAD, fields)
  end)
end
return {'ok', page.found, page.seen, page.more}
`,
);
