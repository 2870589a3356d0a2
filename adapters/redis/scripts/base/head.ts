/**
 * The beginning of every script: the names of keys, the clock, the arguments and the queue's state.
 *
 * `KEYS` holds the queue's hash, and its source if it has one. The other keys are derived from the hash, and
 * a cluster keeps them in the same place. `ARGV[1]` is the generation that the caller has seen, or `''`. With
 * a source, `ARGV[2]` is the command that takes from it, and `ARGV[3]` its format.
 *
 * @module
 */
import { DENIED } from "../../connection/errors.ts";
import { FORMAT, NEWER_FORMAT } from "../../format/version.ts";
import { lua } from "./lua.ts";
import { CLEAN_UP } from "./undo_log.ts";

/**
 * The distance between levels in the scores of returned jobs. It is larger than any place, and level and
 * place together stay below 2^53, so scores are exact.
 */
const LEVEL_SPAN = 2 ** 50;

/**
 * A script stops moving jobs between keys after about this many bytes. For each megabyte it would block Redis
 * for tens of milliseconds.
 */
export const MAX_BYTES_PER_SCRIPT = 262_144;

/** Replaces the record of a settled or cancelled job in its lease. No record begins with this byte. */
export const SETTLED = "\u0000settled";

/** The names that scripts use for keys, and what follows the prefix in each key. */
const NAMED_KEYS = {
  RETURNED: "returned",
  DELAYED: "delayed",
  LEASES: "leases",
  INBOX: "inbox",
  DEAD: "dead",
  DEAD_ORDER: "dead:order",
  DEAD_IDS: "dead:ids",
  DONE: "done",
  WAITING: "waiting",
  LINES: "lines",
  PACES: "paces",
  MESSAGES: "messages",
};

/** The ends of all keys that a queue has only one of. */
export const KEY_NAMES: readonly string[] = [
  "queue",
  "ready:0",
  "ready:1",
  "ready:2",
  "urgent",
  ...Object.values(NAMED_KEYS),
];

/** The assignments of those names. */
export const NAMING = Object.entries(NAMED_KEYS).map(([name, end]) => `${name} = PREFIX .. '${end}'`);

export const HEAD = lua`
local call, try = redis.call, redis.pcall
local QUEUE, SOURCE = KEYS[1], KEYS[2]
local PREFIX = string.sub(QUEUE, 1, -6)
local ${NAMING.join("\nlocal ")}
local SETTLED = '\0settled'
local SPAN = ${LEVEL_SPAN}
local MAX_MOVED = ${MAX_BYTES_PER_SCRIPT}

-- Returns the same time throughout a script. Scripts that need none save the command.
local now_ms
local function now()
  if not now_ms then
    local clock = call('TIME')
    now_ms = clock[1] * 1000 + math.floor(clock[2] / 1000)
  end
  return now_ms
end

local cursor = SOURCE and 3 or 1
local function arg()
  cursor = cursor + 1
  return ARGV[cursor]
end

-- Formats a number without an exponent.
local function whole(number) return string.format('%.0f', number) end
local function ready(level) return PREFIX .. 'ready:' .. level end
local function lease_key(id) return PREFIX .. 'lease:' .. id end
-- Returns the range of scores that the returned jobs of a level have.
local function scores_of(level) return whole(level * SPAN), '(' .. whole((level + 1) * SPAN) end
local function contains(text, part) return string.find(text, part, 1, true) end
-- Returns the error in the answer of try, if it is one.
local function error_in(answer) return type(answer) == 'table' and answer.err end
local function is_denied(text) return ${DENIED.map((words) => `contains(text, "${words}")`).join(" or ")} end

-- Finds out with one command which keys need no reading. Returns a set of the common keys that may exist, and
-- true if a rare one does. EXISTS counts a key as often as it is named, so each common key gets one bit.
-- A server that counted each key once would only seem to have a rare one. The third result is true if the
-- count rules that out.
local function existing(common, rare)
  local unit, names, found = #common + #rare + 1, rare, {}
  for i, key in ipairs(common) do
    for at = #names + 1, #names + unit * 2 ^ (i - 1) do names[at] = key end
  end
  local count = call('EXISTS', unpack(names))
  local has_rare = count % unit > 0
  for i, key in ipairs(common) do found[key] = has_rare or count / unit % 2 ^ i >= 2 ^ (i - 1) end
  return found, has_rare, count >= unit
end

-- The keys whose changes also go to an index. See ids/id_index.ts, which defines index_command.
local indexed_keys, index_command = {}, nil
local function keep_indexes(prefix)
  for _, name in ipairs({'delayed', 'returned', 'lines'}) do indexed_keys[prefix .. name] = true end
end

-- Returns the state of a queue, or nil and an error. Functions that work on any queue take it as q.
local function read_state(prefix, is_clean)
  local fields = try('HMGET', prefix .. 'queue', 'format', 'generation', 'place', 'paused', 'memo',
    'passed:1', 'passed:2', 'largest', 'window', 'cancelled', 'marked', 'counted', 'rules', 'recent', 'held',
    'checked', 'appends', 'indexed', 'grouped', 'records', 'surveyed', 'related', 'kept', 'watched', 'urged',
    'limited', 'note', 'walk', 'runs', 'outdated', 'outbox', 'full')
  if fields.err then return nil, fields.err end
  local format, counter, paused = fields[1], fields[3], fields[4]
  if format and not string.find(format, '^[1-${FORMAT}]$') then
    return nil, '${NEWER_FORMAT} ' .. format
  end
  if counter and (#counter > 15 or not string.find(counter, '^%d+$')) then
    return nil, 'WRONGTYPE of the counter of places'
  end
  if fields[18] then keep_indexes(prefix) end
  local log = fields[27] ~= '' and fields[27]
  if log and not is_clean then${CLEAN_UP}
    return read_state(prefix, true)
  end
  return {
    prefix = prefix,
    place = tonumber(counter) or 0,
    format = format,
    generation = fields[2],
    -- '1' for a pause with no end, or the time when it ends.
    paused = paused and (paused == '1' or tonumber(paused) > now()) and paused,
    memo = fields[5],
    -- How often claims have passed over jobs of normal and of low priority.
    normal_passed = tonumber(fields[6]) or 0,
    low_passed = tonumber(fields[7]) or 0,
    -- The size of the largest record so far. It says how many jobs may be read at once.
    largest = tonumber(fields[8]) or 1,
    -- The dedupe window of the last enqueue with an id that the caller chose.
    window = fields[9],
    -- The cancelled jobs of current leases. See delivery/stopping.ts.
    cancelled = fields[10],
    -- '1' if the queue ever had jobs with keys, '2' if it had some with NewJob.unique.
    keys = fields[11],
    -- Missing if counters may be wrong. See storage/recount.ts.
    counted = not log and fields[12],
    walk = not log and fields[28] ~= '' and fields[28],
    -- Set once the queue has had a run, or a job with a wait or a signal. See undo_log.ts.
    runs = fields[29],
    -- For these three see limits/rules.ts.
    rules = fields[13],
    recent = fields[14],
    held = tonumber(fields[15]) or 0,
    -- For these two see admin/checks.ts and delivery/saves.ts.
    checked = fields[16],
    appends = fields[17],
    -- See messages/groups.ts.
    grouped = fields[19],
    -- See storage/queue_records.ts.
    records = fields[20],
    -- See delivery/survey.ts.
    surveyed = fields[21],
    -- See messages/send.ts.
    related = fields[22],
    -- See ids/ids.ts.
    kept = fields[23],
    -- See messages/watched.ts.
    watched = fields[24] and tonumber((string.match(fields[24], '^%d+'))) > now() and fields[24],
    -- See limits/urgent.ts.
    urged = fields[25],
    -- See limits/key_limits.ts.
    limited = fields[26],
    -- See limits/new_rates.ts.
    outdated = fields[30],
    -- See enqueue/outbox.ts.
    outbox = fields[31],
    -- See delivery/set_aside.ts.
    full = fields[32],
    -- The rest is not stored. How many more jobs have left leases than entered them:
    freed = 0,
    -- How many jobs have left the lines of their keys:
    called = 0,
    -- True if idle workers should be woken:
    news = false,
  }
end

local state, unreadable = read_state(PREFIX)
if not state then return {err = unreadable} end
if ARGV[1] ~= '' and state.generation ~= ARGV[1] then return {'vanished'} end
-- All queues that this script may change. Follow-ups and messages add others.
local queues = {state}
`;
