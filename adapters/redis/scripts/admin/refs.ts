/**
 * The script that finds or changes jobs by their refs. `format/refs.ts` describes those.
 *
 * @module
 */
import { MAX_REFS } from "../../../../src/broker.ts";
import { MAX_STEP_BYTES } from "../../connection/steps.ts";
import { exposing, lua } from "../base/lua.ts";
import { script } from "../base/script.ts";
import { APPENDED } from "../delivery/saves.ts";
import { ADD } from "../enqueue/add.ts";
import { ARRIVALS } from "../enqueue/arrivals.ts";
import { LOOKUP, MAX_UNINDEXED, MAX_UNINDEXED_BYTES } from "../ids/id_index.ts";
import { GROUPS } from "../messages/groups.ts";
import { ENDED } from "../storage/ended.ts";
import { SIGNAL_NAMES } from "../storage/waits.ts";
import { FOUND_JOBS } from "./found_jobs.ts";

/** A ref leads straight to a job in a sorted set or a hash. Leases and lists are read, at most once. */
const LOCATING = lua`
local function head_of(record)
  local _, from, to = parse(record)
  return from and string.sub(record, 1, to)
end

local held
local function held_job(head)
  if not held then
    held = {}
    for _, lease in ipairs(call('ZRANGE', LEASES, 0, -1)) do
      for slot, record in ipairs(try('LRANGE', lease_key(lease), 1, -1)) do
        held[head_of(record) or ''] = {key = lease_key(lease), lease = lease, index = slot, record = record}
      end
    end
  end
  return held[head]
end

-- Reads a list from its end, as LREM does. Also returns true if the list is too long to tell.
local lists = {}
local function listed_job(key, head, may_scan)
  local list = lists[key] or {jobs = {}, seen = 0, bytes = 0}
  lists[key] = list
  while not (list.jobs[head] or list.is_read) do
    if not may_scan and (list.seen >= ${MAX_UNINDEXED} or list.bytes >= ${MAX_UNINDEXED_BYTES}) then return nil, true end
    local most = math.min(${MAX_UNINDEXED}, math.max(1, list.seen, math.floor(${MAX_UNINDEXED_BYTES} / state.largest)))
    local some = read_from_end('LRANGE', key, list.seen, most)
    for i, record in ipairs(some) do
      list.jobs[head_of(record) or ''] = {key = key, index = i - #some - list.seen - 1, record = record}
      list.bytes = list.bytes + #record
    end
    list.seen = list.seen + #some
    list.is_read = #some < most
  end
  return list.jobs[head]
end

local function ready_job(head, may_scan)
  local number, level = leading_number(head), level_of(head .. '|')
  for _, field in ipairs(state.keys and call('ZRANGEBYSCORE', WAITING, whole(number), whole(number)) or {}) do
    local record = call('HGET', LINES, field)
    if record and head_of(record) == head then return {key = WAITING, field = field, record = record} end
  end
  local score = whole(tonumber(level) * SPAN + number)
  for _, record in ipairs(call('ZRANGEBYSCORE', RETURNED, score, score)) do
    if head_of(record) == head then return {key = RETURNED, record = record} end
  end
  return listed_job(ready(level), head, may_scan)
end

local function dead_letter(field, head)
  local letter = call('HGET', DEAD, field)
  local job = letter and dead_job(field, letter)
  if not job or head_of(job.record) == head then return job end
  -- The ref of a malformed record has no head.
  return head == '' and not string.find(id_of(job.record) or '', '^[!-~]+$') and job
end

-- Returns the job that a ref names, if any. Also returns true if only an index can tell.
local function job_of_ref(where, at, head, may_scan)
  if where == 'dead' then return dead_letter(at, head) end
  if where == 'held' then return at == '' and held_job(head) end
  if at == '' then return ready_job(head, may_scan) end
  local record = (tonumber(at) > now()) == (where == 'delayed') and job_at(DELAYED, at, leading_number(head))
  return record and head_of(record) == head and {key = DELAYED, record = record}
end
`;

/**
 * Arguments: generation; `show`, `list` (without bodies), `delete` or `run`; `1` to read long lists; the most
 * bytes of jobs to return, besides the first; then the state, `AT` and `HEAD` of each ref.
 *
 * Reply: `ok`; how many refs it has read, or 0 if the first needs an index; a list for each job; and after a
 * change, the queues with messages. A job's list has the position of its ref, from 0. For `show` and `list`,
 * its text follows, as `PEEK` returns it.
 */
export const REFS = script(
  [
    exposing(["with_appended"], APPENDED),
    exposing(["undelay"], ARRIVALS),
    LOOKUP,
    exposing(["report", "revive", "remove_dead"], ENDED),
    ADD,
    GROUPS,
    SIGNAL_NAMES,
    FOUND_JOBS,
    exposing(["job_of_ref"], LOCATING),
  ],
  lua`
local deed, may_scan, reply_bytes = arg(), arg() == '1', tonumber(arg())
local only_reads = deed == 'show' or deed == 'list'

local function text_of_job(job)
  local record = attach(job.lease and with_appended(job.lease, {job.record}, job.index)[1] or job.record)
  if deed == 'list' then record = string.sub(record, 1, contains(record, '\n') or #record) end
  return job.line and job.line .. '\n' .. record or record
end

-- Deleting from last to first leaves gaps at the front of a line. Over many pages they would add up, and the
-- script that calls the key's next job would have to read them all.
local gaps = {left = ${MAX_REFS}}
local function skip_gaps(line)
  local count = 1
  while line.gaps > 0 and gaps.left > 0 do
    local fields = {}
    for i = 1, math.min(count, line.gaps, gaps.left) do fields[i] = field_of(line.key, line.first + i - 1) end
    local found = read_fields(state, fields)
    for _, field in ipairs(fields) do
      if found[field] then return end
      line.first = line.first + 1
      line.gaps = line.gaps - 1
      gaps.left = gaps.left - 1
    end
    count = 2 * count
  end
end

change.is_logged = deed == 'run'
if not only_reads then prepare() end
local count, bytes, jobs, found = 0, 0, {}, {}
for where in arg do
  local at, head = arg(), arg()
  local job, needs_index
  if deed ~= 'run' or where == 'delayed' or where == 'dead' then
    job, needs_index = job_of_ref(where, at, head, may_scan)
  end
  local text = job and only_reads and text_of_job(job) or nil
  reply_bytes = reply_bytes - #(text or '')
  if needs_index or reply_bytes < 0 and jobs[1] then break end
  if job then
    jobs[#jobs + 1] = job
    found[#jobs] = {count, text}
    bytes = bytes + whole_size(job.record)
  end
  count = count + 1
  if bytes >= ${MAX_STEP_BYTES} then break end
end
if only_reads then return {'ok', count, found} end

if deed == 'run' then
  run_jobs(jobs)
else
  for _, job in ipairs(jobs) do cancel_job(job) end
  for _, key in ipairs(state.touched or {}) do skip_gaps(state.lines[key]) end
end
update_groups()
conclude()
return {'ok', count, found, announce_messages()}
`,
);
