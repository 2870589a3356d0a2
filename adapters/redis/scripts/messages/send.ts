/**
 * The Lua code that sends messages between jobs. `deliver.ts` delivers them.
 *
 * A change notes its messages, and its commit adds them to the list `messages` of each receiver's queue. An
 * entry is `KIND|RECEIVER|QUEUE|SENDER|VALUE`, with the sender's queue. Beside the kinds of `JobMessage`
 * there is `orphan`: a `cancel` from a job that no longer exists, and so gets no answer.
 *
 * A queue that ever had a parent, a child or a message has the field `related`. Others pay no command.
 *
 * @module
 */
import { GONE, PARENT_HEADER } from "../../../../src/broker.ts";
import { lua } from "../base/lua.ts";

/** The part that notes messages. */
export const SENDING = lua`
local function name_of(q)
  q.name = q.name or string.match(q.prefix, '{([^}]+)}:$')
  return q.name
end

local function mark_related(q)
  if not q.related then set_field(q, 'related', '1') end
end

-- Notes a message to the job 'QUEUE|ID' from a job of q. A full database may drop an expendable one.
local function send_message(kind, receiver, q, sender, value, is_expendable)
  local bar = contains(receiver, '|') or 1
  local queue = string.sub(receiver, 1, bar - 1)
  -- A parent's many children are usually in one queue.
  if queue ~= change.last_receiver and not string.find(queue, '^[%w_.:-]+$') then return end
  change.last_receiver = queue
  local id = string.sub(receiver, bar + 1, (string.find(receiver, '|', bar + 1, true) or 0) - 1)
  if id == '' then return end
  local text = kind .. '|' .. id .. '|' .. name_of(q) .. '|' .. sender .. '|' .. value
  table.insert(change.messages, {queue = queue, text = text, is_expendable = is_expendable})
end

-- Tells the parent and the children of a job that is 'deleted', 'discarded' as a dead letter, or 'buried'
-- without a verdict. The job absent gets no answer, because a later one may have its id.
local function tell_family(q, record, event, absent)
  if not (q.related and level_of(record)) then return end
  -- Deleting dead letters has to make room in a full database. Their parents have an answer already.
  local id, is_expendable = id_of(record), event == 'discarded'
  for child in string.gmatch(event == 'buried' and '' or split_waits(record).children, '%S+') do
    send_message('orphan', child, q, id, '', is_expendable)
  end
  local at, headers = header_at(record, '${PARENT_HEADER}')
  local parent = at and cjson.decode(headers)['${PARENT_HEADER}']
  if parent and parent ~= absent then send_message('answer', parent, q, id, '${GONE}', is_expendable) end
end
`;

/** The part that stores them. Needs `reach`. */
export const POSTING = lua`
local function post(q, batch)
  create(q)
  mark_related(q)
  in_parts(function(command)
    local key, count = command[2], #command - 2
    store(command, {only_if = {{command[3], 'LINDEX', key, -count}, {command[#command], 'LINDEX', key, -1}}, 'RPOP', key, count})
  end, 'RPUSH', q.prefix .. 'messages', batch)
  q.has_messages = true
end

function change.post_messages()
  local batches, by_queue = {}, {}
  for _, message in ipairs(change.messages) do
    local batch = by_queue[message.queue] or {queue = message.queue, is_expendable = true}
    if #batch == 0 then batches[#batches + 1] = batch end
    by_queue[message.queue] = batch
    batch[#batch + 1] = message.text
    batch.is_expendable = batch.is_expendable and message.is_expendable
  end
  change.messages = {}
  for _, batch in ipairs(batches) do
    local q = reach(batch.queue)
    if q and batch.is_expendable then pcall(post, q, batch) elseif q then post(q, batch) end
  end
end

-- Returns the queues in which this script leaves messages. Their workers deliver them if the caller does not.
local function announce_messages()
  local names = {}
  for _, q in ipairs(queues) do
    if q.has_messages then
      names[#names + 1] = name_of(q)
      if not q.refusal then try('PUBLISH', q.prefix .. 'wake', '1') end
    end
  end
  return names
end
`;
