/**
 * The Lua code that delivers the messages of `send.ts`.
 *
 * An exchange delivers those of its verdicts at once. Other scripts name the queues with messages, and their
 * caller runs {@linkcode DELIVER}. Messages that stay behind, after a crash, a refused write or in a very
 * large family, are delivered by the next claims in their queue, which take no job until then.
 *
 * @module
 */
import { GONE, MOST_SIGNALS_LENGTH, TOO_LARGE } from "../../../../src/broker.ts";
import { MAX_STEP_JOBS } from "../../connection/steps.ts";
import { FOUND_JOBS } from "../admin/found_jobs.ts";
import { NAMING } from "../base/head.ts";
import { exposing, lua } from "../base/lua.ts";
import { script } from "../base/script.ts";
import { ADD } from "../enqueue/add.ts";
import { ARRIVALS } from "../enqueue/arrivals.ts";
import { INDEX_MORE } from "../ids/build_index.ts";
import { LOOKUP, MAX_UNINDEXED, MAX_UNINDEXED_BYTES } from "../ids/id_index.ts";
import { ENDED } from "../storage/ended.ts";
import { SIGNAL_NAMES } from "../storage/waits.ts";
import { GROUPS } from "./groups.ts";

/** Each message lets it read this many more jobs. */
const JOBS_PER_MESSAGE = 4;

/**
 * The Lua code that finds the receivers of many messages in one pass. Needs `LOOKUP` and `FOUND_JOBS`.
 *
 * Jobs can share an id. An answer then goes to the one that waits for its sender.
 */
const RECEIVERS = lua`
-- Offers a job to the messages for its id. Those that are sure of their receiver leave search.open.
local function offer(search, job)
  local id, unsure = id_of(job.record), {}
  for _, message in ipairs(search.open[id] or {}) do
    local is_sure = message.kind ~= 'answer' or is_listed(waits_of(job).names, message.sender_id) or
      is_listed(waits_of(job).children, message.sender)
    if is_sure or job.lease or not message.job then message.job = job end
    if not is_sure then unsure[#unsure + 1] = message end
  end
  if id then search.open[id] = unsure[1] and unsure end
end

local function search_leases(search)
  for _, lease in ipairs(next(search.open) and call('ZRANGE', LEASES, 0, -1) or {}) do
    local key = PREFIX .. 'lease:' .. lease
    for slot, record in ipairs(next(search.open) and try('LRANGE', key, 1, -1) or {}) do
      if search.open[id_of(record) or ''] then
        offer(search, {key = key, lease = lease, index = slot, record = record})
      end
    end
  end
end

-- True if the index could tell.
local function search_index(search, key)
  local size = indexed_keys[DELAYED] and indexed_size(key)
  for _, id in ipairs(size and size > 0 and search.ids or {}) do
    for _, entry in ipairs(search.open[id] and index_entries(key, id) or {}) do
      local record, is_known, field = indexed_job(key, id, entry)
      if not is_known then return false end
      offer(search, {key = key, field = field, record = record})
    end
  end
  return size
end

-- Reads a key from its end. Sets search.is_partial if it is too long.
local function search_key(search, command, key)
  if not next(search.open) or command == 'ZRANGE' and search_index(search, key) then return end
  local seen, bytes = 0, 0
  while next(search.open) do
    if not search.reads_all and (seen >= search.most or bytes >= ${MAX_UNINDEXED_BYTES}) then
      search.is_partial = true
      return
    end
    local most = math.min(search.most, math.max(1, seen, math.floor(${MAX_UNINDEXED_BYTES} / state.largest)))
    local some, fields = read_from_end(command, key, seen, most)
    for i = #some, 1, -1 do
      seen = seen + 1
      bytes = bytes + #some[i]
      if search.open[id_of(some[i]) or ''] then
        local index = command == 'LRANGE' and -seen
        offer(search, {key = key, index = index, field = fields and fields[i], record = some[i]})
      end
    end
    if #some < most then return end
  end
end

-- Sets the job of each message whose receiver exists. Returns false if that needs an index.
local function find_receivers(messages, reads_all)
  local most = ${MAX_UNINDEXED} + ${JOBS_PER_MESSAGE} * #messages
  local search = {open = {}, ids = {}, most = most, reads_all = reads_all}
  for _, message in ipairs(messages) do
    if not search.open[message.id] then table.insert(search.ids, message.id) end
    search.open[message.id] = search.open[message.id] or {}
    table.insert(search.open[message.id], message)
    message.job = nil
  end
  search_key(search, 'ZRANGE', DELAYED)
  search_leases(search)
  for _, level in ipairs({1, 0, 2}) do search_key(search, 'LRANGE', PREFIX .. 'ready:' .. level) end
  search_key(search, 'ZRANGE', RETURNED)
  if state.keys then search_key(search, 'ZRANGE', WAITING) end
  if not next(search.open) then return true end
  if search.is_partial then return false end
  for _, id in ipairs(call('EXISTS', DEAD) == 1 and search.ids or {}) do
    for _, field in ipairs(search.open[id] and dead_fields(id) or {}) do
      offer(search, dead_job(field, call('HGET', DEAD, field) or SETTLED))
    end
  end
  return true
end
`;

/** One change delivers this many messages, and a script stops after as many. */
const BATCH = MAX_STEP_JOBS;
/** A smaller batch counts as this many, for the jobs that its search reads. */
const LEAST_COUNTED = 20;

const DELIVERY = lua`
local messages_left = ${BATCH}

-- Makes q the queue that state and the names of keys stand for. Code that runs there may not call ready,
-- lease_key and the like. In gopher-lua they stay with the first queue if the fast path has caught an error.
local function enter(q)
  if q == state then return end
  conclude()
  state = q
  PREFIX = q.prefix
  QUEUE = PREFIX .. 'queue'
  ${NAMING.join("\n")}
end

local function read_messages()
  local messages = call('LRANGE', MESSAGES, 0, messages_left - 1)
  for i, text in ipairs(messages) do
    local kind, id, sender, sender_id, at = string.match(text, '^(%a+)|([^|]+)|([^|]+|([^|]+))|()')
    messages[i] =
      {kind = kind, id = id or '|', sender = sender, sender_id = sender_id, value = string.sub(text, at or 1)}
  end
  return messages
end

local function receive(message)
  local kind, job = message.kind, message.job and not message.job.is_deleted and message.job
  if kind == 'check' or kind == 'revive' then
    if job and job.key == DEAD and kind == 'revive' then job.wakes = true end
    if not job or job.key == DEAD and not job.wakes then
      send_message('answer', message.sender, state, message.id, '${GONE}')
    end
  elseif job and kind == 'answer' then
    if not add_signal(job, message.sender_id, message.value, ${2 * MOST_SIGNALS_LENGTH}) then
      add_signal(job, message.sender_id, '${TOO_LARGE}', math.huge)
    end
  elseif job then
    job.is_deleted = true
    cancel_job(job, kind == 'orphan' and message.sender)
  end
end

local function receive_all(messages, is_full)
  on_commit({'LPOP', MESSAGES, #messages})
  on_undo(forget_events)
  state.has_messages = is_full
  local jobs, is_known = {}, {}
  for _, message in ipairs(messages) do receive(message) end
  for _, message in ipairs(messages) do
    local job = message.job
    if job and not job.is_deleted and not is_known[job] then
      is_known[job] = true
      jobs[#jobs + 1] = job
    end
  end
  save_jobs(jobs)
  update_groups()
end

-- Like find_receivers, but works on the index if that needs one. Returns false while it is incomplete.
local function locate(messages)
  if find_receivers(messages) then return true end
  local index = {left = 0}
  optional(function() index.left = index_more() end)
  return index.left == 0 and find_receivers(messages, true)
end

-- Delivers the first messages of this queue, or works on the index that they need.
local function deliver_batch()
  local messages = read_messages()
  state.has_messages = #messages > 0
  if #messages == 0 then return end
  local is_full = #messages == messages_left
  messages_left = messages_left - math.max(#messages, ${LEAST_COUNTED})
  if not locate(messages) then
    messages_left = 0
    return
  end
  state.refusal = optional(function() receive_all(messages, is_full) end)
end

-- Delivers the messages of all queues with the flag has_messages, and those that follow from them.
-- A queue in which a write was refused gets the field refusal. True if there was a message.
local function deliver_messages()
  local home, before, at = state, messages_left, 1
  while queues[at] and messages_left > 0 do
    if queues[at].has_messages and not queues[at].refusal then
      commit()
      enter(queues[at])
      deliver_batch()
      at = 0
    end
    at = at + 1
  end
  enter(home)
  return messages_left < before
end
`;

/** Needs `ARRIVALS`, `ENDED`, `GROUPS` and `SIGNAL_NAMES`. */
export const MESSAGES = exposing(
  ["deliver_messages", "locate"],
  FOUND_JOBS + LOOKUP + INDEX_MORE + exposing(["find_receivers"], RECEIVERS) + DELIVERY,
);

/** Arguments: generation; the queues with messages. Reply: `ok`, and the queues that still have some. */
export const DELIVER = script(
  [ARRIVALS, ENDED, ADD, GROUPS, SIGNAL_NAMES, MESSAGES],
  lua`
prepare()
for name in arg do
  local q = reach(name)
  if q then q.has_messages = true end
end
deliver_messages()
conclude()
local names = announce_messages()
for _, q in ipairs(queues) do
  if q.refusal then fail(q.refusal) end
end
return {'ok', names}
`,
);
