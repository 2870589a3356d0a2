/**
 * The script that reads and writes the records of `src/port/records.ts`.
 *
 * The hash `records` has `VERSION|VALUE` for each name. Two sorted sets order the names: `records:names` by
 * their bytes, and `records:due` by time. The field `records` of the queue's hash has `DUE|VERSION` for
 * claims: the first due time and the version of the main record. Either may be empty.
 *
 * The pages of a run are in the hash `records:run:ID:` instead. `records:runs` lists these hashes, in place of
 * the pages' names.
 *
 * @module
 */
import { MAX_RECORDS, MAX_RECORDS_LENGTH } from "../../../../src/broker.ts";
import { RUN_PREFIX } from "../../../kit/core.ts";
import { MAX_STEP_BYTES } from "../../connection/steps.ts";
import { lua } from "../base/lua.ts";
import { script } from "../base/script.ts";
import { ADD } from "../enqueue/add.ts";
import { OTHER_QUEUES } from "../enqueue/other_queues.ts";
import { RECORD_WRITES } from "./record_writes.ts";

/**
 * Arguments: generation, and then one of these:
 * - `named` and the names; `range`, the limit and its two ends; `due` and the limit. Reply: `ok`, pairs of a
 *   name and its text, and 1 if there are more.
 * - `write`; the dedupe window; the number of writes; for each its name, expected version, text and delay,
 *   with `''` for none; the jobs as `add` takes them, each with the id of its stand-in.
 *   Reply: `ok`, and 1 if it was written.
 */
export const QUEUE_RECORDS = script(
  [ADD, OTHER_QUEUES, RECORD_WRITES],
  lua`
local NAMES, DUE = PREFIX .. 'records:names', PREFIX .. 'records:due'

-- Lua's own comparison is much faster, but in Redis it follows the server's locale.
local compares_bytes = 'B' < 'a'
local function is_before(first, second)
  if compares_bytes then return first < second end
  for i = 1, #second do
    local a, b = string.byte(first, i) or -1, string.byte(second, i)
    if a ~= b then return a < b end
  end
  return false
end

-- Returns the names in a range. The first count of them leave none out.
local function names_between(after, before, count)
  local names = call('ZRANGEBYLEX', NAMES, '(' .. after, '(' .. before, 'LIMIT', 0, count)
  -- Only pages have series. A semicolon sorts right after a colon.
  if not is_before(after, '${RUN_PREFIX.replace(":", ";")}') or not is_before('${RUN_PREFIX}', before) then return names end
  local common, from = #names, '[' .. (series_of(after) or after)
  for _, series in ipairs(call('ZRANGEBYLEX', PREFIX .. 'records:runs', from, '(' .. before, 'LIMIT', 0, count + 1)) do
    if #names - common >= count then break end
    for _, name in ipairs(call('HKEYS', PREFIX .. 'records:' .. series)) do
      if is_before(after, name) and is_before(name, before) then names[#names + 1] = name end
    end
  end
  if #names > common then table.sort(names, is_before) end
  return names
end

local function read_page(names, most, most_bytes)
  local found, bytes, at, count = {}, 0, 0, math.min(#names, most)
  while at < count and bytes < most_bytes do
    -- Few at first, because they may be large.
    local last = math.min(count, at + math.min(at + 8, 128))
    local texts = read_texts({unpack(names, at + 1, last)})
    while at < last and bytes < most_bytes do
      at = at + 1
      local text = texts[names[at]]
      if text then
        add_pair(found, names[at], text)
        bytes = bytes + #text
      end
    end
  end
  return {'ok', found, at < #names and 1 or 0}
end

local function other_args()
  local items = {}
  for item in arg do items[#items + 1] = item end
  return items
end

local kind = arg()
if kind == 'named' then return read_page(other_args(), ${MAX_RECORDS}, ${MAX_STEP_BYTES}) end
if kind ~= 'write' then
  local most = tonumber(arg())
  local names = kind == 'due' and call('ZRANGEBYSCORE', DUE, '-inf', whole(now()), 'LIMIT', 0, most + 1)
    or names_between(arg(), arg(), most + 1)
  return read_page(names, most, ${MAX_RECORDS_LENGTH})
end

local window, expected, new = arg(), {}, {names = {}, texts = {}, times = {}}
for _ = 1, tonumber(arg()) do
  local name, version, text, delay = arg(), arg(), arg(), arg()
  expected[name] = version
  note_write(new, name, text, delay)
end
local old = read_batch(new.names)
for name, version in pairs(expected) do
  if version_in(old.texts[name]) ~= version then return {'ok', 0} end
end

-- The jobs come first. Undoing them takes only deletes, which a full database allows.
local jobs, stand_ins = {}, {}
for when in arg do
  add_pair(jobs, when, arg())
  stand_ins[#jobs / 2] = arg()
end
change.brings_jobs = #jobs > 0
prepare()
if #jobs > 0 then add(state, jobs, window, false, stand_ins) end
write_batch(old, new, must)
if state.lines then open_up() end
state.news = true
conclude()
announce_messages()
return {'ok', 1}
`,
);
