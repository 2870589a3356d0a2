/**
 * The Lua code that stores the lines in which jobs wait for their key. `keys.ts` decides whose turn it is.
 *
 * - `lines` is a hash. Its field `KEY` holds five numbers: how many jobs are in turn, how many of them are up
 *   next, the number of the first job in the line, that of the next one to join, and how many numbers between
 *   them are gaps, which cancelled jobs leave. The field `KEY|NUMBER` holds a waiting job.
 * - `waiting` is a sorted set of the fields of all waiting jobs, by their places in the queue.
 * - `paces` says when the next job of a key may be ready, if keys have a rate.
 *
 * A line always spans its stored jobs. After a stopped script it may have more gaps than it knows of.
 *
 * A script reads the lines that it needs, changes them in memory and saves them together. So a batch of jobs
 * needs the same commands however many keys it has.
 *
 * @module
 */
import { KEY_SLACK, QUICK_KEY } from "../../../kit/rate.ts";
import { lua } from "../base/lua.ts";

/** Each gap that leaves the end of a line costs a command. */
const MAX_TRIMMED_GAPS = 20;

export const KEY_LINES = lua`
local function field_of(key, number) return key .. '|' .. whole(number) end
local function length_of(line) return line.last - line.first - line.gaps end

-- Returns the counters of a line as they are stored, or false if its key has no jobs.
local function text_of(line)
  return (line.turn > 0 or length_of(line) > 0) and
    string.format('%d %d %d %d %d', math.max(0, line.turn), math.max(0, line.up), line.first, line.last, line.gaps)
end

-- Returns a key's tally with or without a job. Each job in it is ' PLACE|'. See storage/recount.ts.
local function tallied(tally, record, is_up)
  local entry = ' ' .. string.sub(record, 1, (contains(record, '|')))
  local from, to = contains(tally, entry)
  if from then return is_up and tally or string.sub(tally, 1, from - 1) .. string.sub(tally, to + 1) end
  return is_up and tally .. entry or tally
end

-- Reads the lines of these keys into q.lines, unless they are there. A line has most and rate if its key has
-- such a limit of its own.
local function load(q, keys)
  rules_of(q)
  if not q.lines then
    q.lines = {}
    -- The keys that this script has changed, in order.
    q.touched = {}
    -- By their fields: jobs that have joined a line but are not stored yet, and stored jobs that have left.
    q.joined = {}
    q.gone = {}
  end
  local missing = {}
  for _, key in ipairs(keys) do
    if not q.lines[key] then
      q.lines[key] = {}
      missing[#missing + 1] = key
    end
  end
  local texts = read_many('HMGET', q.prefix .. 'lines', missing)
  local limits = q.limited and read_many('HMGET', q.prefix .. 'limits', missing) or {}
  local has_rate = q.key_rate
  for i, text in ipairs(limits) do
    if text then
      limits[i] = cjson.decode(text)
      has_rate = has_rate or limits[i].rate
    end
  end
  local paces = has_rate and read_many('ZMSCORE', q.prefix .. 'paces', missing) or {}
  local tallies, parsed = q.held_by_key and read_many('HMGET', q.prefix .. 'tally', missing), {}
  for i, key in ipairs(missing) do
    local text, tally = texts[i] or '0 0 0 0 0', tallies and (tallies[i] or '')
    parsed[text] = parsed[text] or {string.match(text, '(%S+) (%S+) (%S+) (%S+) (%S+)')}
    local turn, up, first, last, gaps = unpack(parsed[text])
    if tally and not q.is_frozen then
      up = math.floor(#tally / (contains(tally, '|') or 1))
      turn = up + (q.held_by_key[key] or 0)
    end
    local own = limits[i]
    local rate = own and own.rate
    local starts = (rate or q.key_rate) and tonumber(paces[i]) or 0
    q.lines[key] = {
      key = key, turn = tonumber(turn), up = tonumber(up), first = tonumber(first), last = tonumber(last),
      gaps = tonumber(gaps), starts = starts, stored = texts[i], stored_starts = starts,
      most = own and not q.ordered and own.running, rate = rate, tally = tally, stored_tally = tally,
    }
  end
end

local function keys_of(records)
  local keys = {}
  for _, record in ipairs(records) do
    local _, key = marks(record)
    if key then keys[#keys + 1] = key end
  end
  return keys
end

-- Returns a line in order to change it.
local function line_of(q, key)
  if not (q.lines and q.lines[key]) then load(q, {key}) end
  local line = q.lines[key]
  if not line.touched then
    line.touched = true
    q.touched[#q.touched + 1] = key
  end
  return line
end

function keep_tally(q, record, is_up)
  local _, key = marks(record)
  local line = key and line_of(q, key)
  if line then line.tally = tallied(line.tally, record, is_up) end
end

-- Returns the jobs in these fields, by field, as they will be after the commit.
local function read_fields(q, fields)
  local stored, records = {}, {}
  for _, field in ipairs(fields) do
    if q.joined[field] then records[field] = q.joined[field]
    elseif not q.gone[field] then stored[#stored + 1] = field end
  end
  for i, record in ipairs(read_many('HMGET', q.prefix .. 'lines', stored)) do records[stored[i]] = record end
  return records
end

-- Returns stored waiting jobs by rank, and their fields. A job is SETTLED if only its index entry is left.
local function in_line(q, from, to)
  local fields = call('ZRANGE', q.prefix .. 'waiting', from, to)
  local records = read_many('HMGET', q.prefix .. 'lines', fields)
  for i = 1, #fields do records[i] = records[i] or SETTLED end
  return records, fields
end

local function join_line(q, key, record)
  local line = line_of(q, key)
  -- A job that has left keeps its field until the commit.
  while q.gone[field_of(key, line.last)] do
    line.last = line.last + 1
    line.gaps = line.gaps + 1
  end
  q.joined[field_of(key, line.last)] = record
  line.last = line.last + 1
  track(q, record)
end

local function empty_field(q, field, record)
  if q.joined[field] then q.joined[field] = nil else q.gone[field] = true end
  untrack(q, record)
end

-- Deletes a job from anywhere in its line.
local function leave_line(q, field, record)
  local key, digits = string.match(field, '^([^|]+)|(%d+)$')
  local line, number = line_of(q, key), tonumber(digits)
  empty_field(q, field, record)
  if record == SETTLED then return end
  if number == line.first then
    line.first = number + 1
  elseif number < line.last - 1 then
    line.gaps = line.gaps + 1
  else
    line.last = number
    -- Gaps at the end go too. Otherwise each replacement of the last job would leave one.
    for _ = 1, math.min(line.gaps, ${MAX_TRIMMED_GAPS}) do
      local before = field_of(key, line.last - 1)
      if read_fields(q, {before})[before] then break end
      line.last = line.last - 1
      line.gaps = line.gaps - 1
    end
  end
end

local function save_paces(q, items)
  local key = q.prefix .. 'paces'
  if #items == 0 then return end
  local longest = math.max(q.key_rate and q.key_rate.perMs or 0, tonumber(q.limited or 0))
  local forgotten = now() - math.max(longest * ${KEY_SLACK}, ${QUICK_KEY.slackMs})
  insist({'ZREMRANGEBYSCORE', key, '-inf', string.format('%.3f', forgotten)})
  in_parts(insist, 'ZADD', key, items)
end

-- Stores the jobs that have joined lines. Their counters come first, and still span the jobs that are gone.
local function save_joined(q)
  local lines, set, order, joined, spans = q.prefix .. 'lines', {}, {}, {}, {}
  for field in pairs(q.gone) do
    local bar = contains(field, '|')
    local key, number = string.sub(field, 1, bar - 1), tonumber(string.sub(field, bar + 1))
    local line = spans[key] or q.lines[key]
    spans[key] = {
      turn = line.turn, up = line.up, gaps = 0,
      first = math.min(line.first, number), last = math.max(line.last, number + 1),
    }
  end
  for _, key in ipairs(q.touched) do
    local line = q.lines[key]
    local text = text_of(spans[key] or line)
    if text and text ~= line.stored then
      add_pair(set, key, text)
      line.stored = text
    end
  end
  for field, record in pairs(q.joined) do
    joined[#joined + 1] = field
    add_pair(set, field, record)
    add_pair(order, whole(leading_number(record)), field)
  end
  in_parts(if_stopped, 'HDEL', lines, joined)
  zadd(q.prefix .. 'waiting', order)
  in_parts(function(command)
    must(command)
    -- The command has also replaced counters, so this script cannot go on with them after an undo.
    on_undo(function()
      in_parts(insist, 'HDEL', lines, joined)
      distrust(q)
      change.blocked = change.refusal
    end)
  end, 'HSET', lines, set)
  q.joined = {}
end

-- Makes the lines in memory a part of the current change.
local function save_lines(q)
  if next(q.joined) then save_joined(q) end
  local lines, set, gone, deleted, paces, tallies = q.prefix .. 'lines', {}, {}, {}, {}, {}
  for field in pairs(q.gone) do
    gone[#gone + 1] = field
    deleted[#deleted + 1] = field
  end
  for _, key in ipairs(q.touched) do
    local line = q.lines[key]
    local text = text_of(line)
    if text ~= line.stored then
      if text then add_pair(set, key, text) else deleted[#deleted + 1] = key end
    end
    if line.starts ~= line.stored_starts then add_pair(paces, string.format('%.3f', line.starts), key) end
    if line.tally ~= line.stored_tally then add_pair(tallies, key, line.tally) end
    line.stored = text
    line.stored_starts = line.starts
    line.stored_tally = line.tally
  end
  q.gone = {}
  in_parts(on_commit, 'HDEL', lines, deleted)
  in_parts(unindex, 'ZREM', q.prefix .. 'waiting', gone)
  if #set + #paces + #tallies == 0 then return end
  -- Counters alone never fail a change, so jobs can be acked and deleted in a full database.
  on_commit(function()
    local function send(command) if insist(command) then distrust(q) end end
    in_parts(send, 'HSET', lines, set)
    in_parts(send, 'HSET', q.prefix .. 'tally', tallies)
    save_paces(q, paces)
  end)
end
`;
