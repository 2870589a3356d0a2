/**
 * The script that lists jobs.
 *
 * @module
 */

import { MAX_STEP_BYTES } from "../../connection/steps.ts";
import { MAX_BYTES_PER_SCRIPT } from "../base/head.ts";
import { lua } from "../base/lua.ts";
import { script } from "../base/script.ts";
import { APPENDED } from "../delivery/saves.ts";
import { ARRIVALS } from "../enqueue/arrivals.ts";
import { IS_PACED } from "../limits/new_rates.ts";

/** People inspect a queue rarely, so a peek may move more than a claim. */
const MAX_PEEKED_INBOX_BYTES = 4 * MAX_BYTES_PER_SCRIPT;
/** A peek turns this many bodies of other producers into jobs. */
const MAX_ARRIVALS = { step: 200, all: 2_000 } as const;
/** One step looks at this many jobs. Comparing keys takes least time, and searching errors most. */
const MAX_SEEN = { keys: 3_000, errors: 500, others: 1_000 } as const;
/** This many due jobs are sorted by their levels. */
const MAX_SORTED = 500;

/**
 * Arguments: generation; state; limit; how many jobs to skip; the number of the dead letter to count them
 * from, or 0; the most bytes to read, roughly; the bytes to keep of each stored body, or -1 for all; `true`
 * for the newest dead letters first; the text to search for in lower case, as JSON; `true` if that is a key;
 * `true` to leave out paced jobs; `true` if the first job may exceed the reply; `true` for a list's first
 * step; `true` for a page, whose order the next page must find again; the most bytes of the reply.
 *
 * Reply: `ok`, the jobs, how many jobs were seen, how many are left, and the bytes of the records. Then,
 * for the oldest dead letters first, the numbers of the last skipped one and the last seen one, or else 0. If
 * a step ends for its bytes, it reports only one job as left. Each job is its text and the `AT` of its ref
 * (see `format/refs.ts`). A dead or finished one begins with a line of its time and its error or result.
 * For a page, each job's index and stamp follow last. See `admin/pages.ts`.
 *
 * Jobs appear in the order of the next claims: jobs that have come due follow the ready ones of their level,
 * and jobs that wait for their key come last. Bodies in the inbox and in the source are turned into jobs
 * first, because they need ids. Due jobs follow all levels in a search, and so do all but the first ones
 * in a list, because they are read in parts.
 */
export const PEEK = script(
  [ARRIVALS, APPENDED, IS_PACED],
  lua`
local where, limit, skip, after = arg(), tonumber(arg()), tonumber(arg()), arg()
local most_bytes = tonumber(arg())
local body_bytes, newest, wanted_json = tonumber(arg()), arg() == 'true', arg()
local wanted = cjson.decode(wanted_json)
local searches = wanted ~= ''
local is_key, without_paced = arg() == 'true', arg() == 'true'
local shows_one, is_first = arg() == 'true', arg() == 'true'
local is_page, reply_bytes = arg() == 'true', tonumber(arg())
local most_seen = is_key and where ~= 'done' and ${MAX_SEEN.keys} or
  where == 'dead' and searches and ${MAX_SEEN.errors} or ${MAX_SEEN.others}
local page = {found = {}, to_skip = skip, shown = 0, seen = 0, bytes = 0, sent = 0, left = 0, spots = {}, stamp = ''}
local last_skipped, last_seen = 0, 0
-- The due times of records, and the fields of dead letters.
local at_of = {}

local function record_start(text)
  return (where == 'dead' or where == 'done') and (contains(text, '\n') or 0) + 1 or 1
end

-- A reply must be UTF-8, so the cut comes after a whole character.
local function cut_body(text)
  local last = (string.find(text, '\n', record_start(text), true) or 0) + body_bytes
  return string.sub(text, 1, last + #string.match(string.sub(text, last + 1, last + 3), '^[\128-\191]*'))
end

local lowered, lowered_json = string.lower(wanted), string.lower(string.sub(wanted_json, 2, -2))
local is_ascii = not string.find(wanted, '[\128-\255]')

-- Only ASCII letters match in either case. In gopher-lua, string.lower changes others too.
local function has(text)
  if not (text and contains(string.lower(text), lowered)) then return false end
  return is_ascii or contains(text, wanted) or contains(string.gsub(text, '[A-Z]+', string.lower), wanted)
end

-- True if the id, key or error of a job contains the wanted text.
local function matches(record)
  if is_key then return contains(record, '=' .. wanted .. '|') or contains(record, '>' .. wanted .. '|') end
  local start = record_start(record)
  local head = string.sub(record, 1, headers_end(record, start) - 1)
  -- Most jobs do not contain it anywhere before their saved text, as it is or as JSON.
  local text = string.lower(where == 'done' and string.sub(head, start) or head)
  if not (contains(text, lowered_json) or contains(text, lowered)) then return false end
  local fields = string.sub(head, start)
  if has(id_of(fields)) or state.keys and has((select(2, marks(fields)))) then return true end
  local reason = where == 'dead' and contains(string.sub(head, 1, start - 1), '|"')
  return reason and has(cjson.decode(string.sub(head, reason + 1, start - 2)))
end

local function has_room() return page.shown < limit and page.bytes < most_bytes and page.seen < most_seen end

-- Adds a job to the reply. False if it does not fit.
local function show(record)
  local text = attach(record, where == 'dead' and record_start(record))
  page.bytes = page.bytes + #text - #record
  if body_bytes >= 0 then text = cut_body(text) end
  if page.sent + #text > reply_bytes and (page.shown > 0 or not shows_one) then return false end
  page.sent = page.sent + #text
  page.shown = page.shown + 1
  add_pair(page.found, text, at_of[record] or '')
  if is_page then add_pair(page.spots, skip + page.seen, page.stamp) end
  return true
end

-- Returns how many jobs fit into these bytes if each is the largest.
local function fitting(bytes) return math.max(1, math.floor(math.min(bytes, ${MAX_STEP_BYTES}) / state.largest)) end

-- Adds jobs of one place to the page.
local function look(count, fetch)
  local from = math.min(page.to_skip, count)
  page.to_skip = page.to_skip - from
  while from < count and has_room() do
    local needed = math.min(most_seen - page.seen, searches and count or limit - page.shown)
    local some = fetch(from, math.min(fitting(most_bytes - page.bytes), needed, count - from))
    if #some == 0 then return end
    for i = 1, #some do
      local record = some[i] or SETTLED
      local is_hidden = record == SETTLED or
        without_paced and where == 'delayed' and is_paced(record, tonumber(at_of[record]))
      if not is_hidden and (not searches or matches(record)) and not show(record) then
        page.bytes = most_bytes
        break
      end
      from = from + 1
      page.seen = page.seen + 1
      page.bytes = page.bytes + #record
      if page.shown == limit then break end
    end
  end
  page.left = page.left + count - from
end

local function read_scores(key, min, max, from, count)
  if key ~= DELAYED then return call('ZRANGEBYSCORE', key, min, max, 'LIMIT', from, count) end
  local items, records = call('ZRANGEBYSCORE', key, min, max, 'LIMIT', from, count, 'WITHSCORES'), {}
  for i = 1, #items, 2 do
    records[#records + 1] = items[i]
    at_of[items[i]] = items[i + 1]
  end
  return records
end

local function look_at_scores(key, min, max, first)
  local from = first or 0
  look(call('ZCOUNT', key, min, max) - from, function(at, n) return read_scores(key, min, max, from + at, n) end)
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
  if is_first then
    local most = math.min(limit, ${MAX_ARRIVALS.step})
    local before = limit > most and not is_key and call('LLEN', ready(1))
    optional(function()
      move_inbox(most, ${MAX_PEEKED_INBOX_BYTES})
      move_source(most)
    end)
    local after = before and call('LLEN', ready(1))
    -- The next step moves more.
    if after and after >= before + most and after < skip + math.min(limit, ${MAX_ARRIVALS.all}) then
      return {'ok', {}, 0, 1, 0, 0, 0}
    end
  end
  local sorted = math.min(is_page and math.huge or skip + limit, ${MAX_SORTED}, fitting(math.huge))
  local due = searches and {} or read_scores(DELAYED, '-inf', whole(now()), 0, sorted)
  local waiting, tails = state.keys and call('ZCARD', WAITING) or 0, ''
  for i, list in ipairs(by_level(due)) do
    page.stamp = tails
    look_at_scores(RETURNED, scores_of(i - 1))
    look_at_list(ready(i - 1))
    look(#list, function(at) return {list[at + 1]} end)
    if is_page and waiting + #due > 0 then
      tails = tails .. (string.match(call('LINDEX', ready(i - 1), -1) or '', '^%d+|') or '')
    end
  end
  page.stamp = ''
  if searches or #due == sorted then look_at_scores(DELAYED, '-inf', whole(now()), #due) end
  page.stamp = tails .. 'waiting'
  look(waiting, function(at, n) return in_line(state, at, at + n - 1) end)
elseif where == 'delayed' then
  look_at_scores(DELAYED, '(' .. whole(now()), '+inf')
elseif where == 'held' then
  local leases = call('ZRANGE', LEASES, 0, -1)
  -- Sorted by id, because each renewal changes the order of the leases between two pages.
  if is_page then table.sort(leases) end
  for _, id in ipairs(leases) do
    look_at_lease(id)
    if page.left > 0 then break end
  end
elseif where == 'done' then
  look(call('ZCARD', DONE), function(at)
    return {call('GET', PREFIX .. 'done:' .. call('ZRANGE', DONE, -at - 1, -at - 1)[1])}
  end)
else
  local count = call('ZCARD', DEAD_ORDER)
  local first = math.min(count, skip + (after == '0' and 0 or call('ZCOUNT', DEAD_ORDER, '-inf', after)))
  local numbers = {}
  page.to_skip = first
  look(count, function(at, n)
    local fields = call('ZRANGE', DEAD_ORDER, at, at + n - 1, unpack(newest and {'REV'} or {}))
    local letters = read_many('HMGET', DEAD, fields)
    for i, field in ipairs(fields) do
      numbers[at - first + i] = field
      at_of[letters[i] or SETTLED] = field
    end
    return letters
  end)
  if not newest then
    last_skipped = skip > 0 and first > 0 and call('ZRANGE', DEAD_ORDER, first - 1, first - 1)[1] or 0
    last_seen = numbers[page.seen] or 0
  end
end
local left = page.seen < most_seen and math.min(page.left, 1) or page.left
return {'ok', page.found, page.seen, left, page.sent, last_skipped, last_seen, page.spots}
`,
);
