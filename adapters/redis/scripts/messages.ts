/**
 * The Lua code that delivers the messages of `sending.ts`.
 *
 * An exchange delivers those of its verdicts at once. Other scripts name the queues with messages, and their
 * caller runs {@linkcode DELIVER}. Messages that stay behind, after a crash, a refused write or in a very
 * large family, are delivered by the next claim in their queue.
 *
 * @module
 */
import { GONE, MOST_SIGNALS_LENGTH, TOO_LARGE } from "../../../src/broker.ts";
import { ADD } from "./add.ts";
import { ARRIVALS } from "./arrivals.ts";
import { INDEX_MORE } from "./build_index.ts";
import { ENDED } from "./ended.ts";
import { FOUND_JOBS } from "./found_jobs.ts";
import { GROUPS } from "./groups.ts";
import { NAMING } from "./head.ts";
import { LOOKUP } from "./id_index.ts";
import { exposing, lua } from "./lua.ts";
import { RECEIVERS } from "./receivers.ts";
import { script } from "./script.ts";
import { SIGNAL_NAMES } from "./waits.ts";

/** One change delivers this many messages. */
const BATCH = 250;
/** A script stops after this many, so that it does not block Redis for long. */
const MAX_MESSAGES = 2_000;
/** A smaller batch counts as this many, for the jobs that its search reads. */
const LEAST_COUNTED = 20;

const DELIVERY = lua`
local messages_left = ${MAX_MESSAGES}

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
  local messages = call('LRANGE', MESSAGES, 0, ${BATCH - 1})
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

local function receive_all(messages)
  on_commit({'LPOP', MESSAGES, #messages})
  on_undo(forget_events)
  state.has_messages = #messages == ${BATCH}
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
  messages_left = messages_left - math.max(#messages, ${LEAST_COUNTED})
  if not locate(messages) then
    messages_left = 0
    return
  end
  state.refusal = optional(function() receive_all(messages) end)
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
