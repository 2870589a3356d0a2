/**
 * The Lua code for groups. `src/port/groups.ts` has their rules.
 *
 * A group is the hash `members:ID`. `groupText` writes its fields, except for the time `at` and the queue
 * `by` which it was last counted. The sorted set `groups` lists the ids. In the pending job's queue,
 * `pending` has `JOB|QUEUE|ID`. A queue that ever had a member or a pending job has the field `grouped`, and
 * other queues pay no command for groups.
 *
 * A change notes the events of its jobs, and calls `update_groups` as the last step before its commit.
 *
 * @module
 */
import { AFTER_HEADER, MEMBER_HEADER } from "../../../../src/broker.ts";
import { exposing, lua } from "../base/lua.ts";
import { script } from "../base/script.ts";
import { ADD } from "../enqueue/add.ts";
import { OTHER_QUEUES } from "../enqueue/other_queues.ts";

const STORAGE = lua`
-- The groups that the current change has read, by key. False for one that is gone.
local loaded = {}

local function mark_grouped(q)
  if not q.grouped then set_field(q, 'grouped', '1') end
end

local function numbers_of(text)
  local numbers = {}
  for number in string.gmatch(text, '[^,]+') do numbers[#numbers + 1] = tonumber(number) end
  return numbers
end

local function read_group(prefix, id)
  local key = prefix .. 'members:' .. id
  if loaded[key] ~= nil then return loaded[key] end
  local counts, moving, head = unpack(try('HMGET', key, 'counts', 'moving', 'head'))
  loaded[key] = false
  if not head then return false end
  local on_dead, on_cancelled, target, window, when, job, rest =
    string.match(head, '^(%a+)|(%a+)|([^|]+)|([^|]+)|([^|]+)|([^|]+)|()')
  loaded[key] = {
    prefix = prefix, id = id, key = key, counts = numbers_of(counts), moving = moving,
    on_dead = on_dead, on_cancelled = on_cancelled, target = target, window = window, when = when,
    outer = rest <= #head and string.sub(head, rest),
    entry = job .. '|' .. string.match(prefix, '{([^}]+)}:$') .. '|' .. id,
    restore = {is_shared = true, 'HSET', key, 'counts', counts, 'moving', moving},
  }
  return loaded[key]
end

-- Stores a group, unless it exists. The text has the id and four fields on a line each, and then the record.
local function open_group(q, text)
  local lines, from = {}, 1
  for i = 1, 5 do
    local to = string.find(text, '\n', from, true)
    lines[i] = string.sub(text, from, to - 1)
    from = to + 1
  end
  local id, counts, moving, head, json = unpack(lines)
  if read_group(q.prefix, id) then return end
  local key = q.prefix .. 'members:' .. id
  mark_grouped(q)
  store({'ZADD', q.prefix .. 'groups', 0, id}, {'ZREM', q.prefix .. 'groups', id},
    {'HSET', key, 'counts', counts, 'moving', moving, 'head', head, 'json', json,
      'record', string.sub(text, from), 'at', whole(now())}, {'UNLINK', key})
  loaded[key] = nil
  local group = read_group(q.prefix, id)
  -- A producer may lack the rights for that queue. The job is added all the same, but cannot be found before.
  local target = reach(group.target)
  if not target then return end
  create(target)
  mark_grouped(target)
  zadd(target.prefix .. 'pending', {0, group.entry})
end

local function forget_group(group)
  loaded[group.key] = false
  -- Removed before its last member. Otherwise a script that stops in between leaves a group that never ends.
  table.insert(change.removals, 1, {is_shared = true, 'UNLINK', group.key})
  on_commit({is_shared = true, 'ZREM', group.prefix .. 'groups', group.id})
  local target = reach(group.target)
  if target then on_commit({is_shared = true, 'ZREM', target.prefix .. 'pending', group.entry}) end
end

-- Returns a group whose pending job is for this queue and has this id.
local function group_holding(job)
  if not state.grouped then return end
  for _, entry in ipairs(call('ZRANGEBYLEX', PREFIX .. 'pending', '[' .. job .. '|', '(' .. job .. '}')) do
    local queue, id = string.match(entry, '|([^|]+)|([^|]+)')
    local group = read_group(prefix_of(queue), id)
    if group then return group end
  end
end
`;

const RULES = lua`
-- Pairs of a membership and an event.
local events = {}

local function forget_events()
  events = {}
  loaded = {}
end

local function membership_of(record)
  local at = header_at(record, '${MEMBER_HEADER}')
  return at and string.sub(record, at, (string.find(record, '"', at, true) or 0) - 1)
end

local function note_event(membership, event)
  if membership then add_pair(events, membership, event) end
end

local function note_member(record, event) note_event(state.grouped and membership_of(record), event) end

-- Call for a job that was added to a queue, or was a duplicate there.
local function note_new(q, record, is_added)
  if not is_added then note_event(membership_of(record), 'done')
  elseif not q.grouped and membership_of(record) then mark_grouped(q) end
end

-- True if the group's pending job has another key than the finished job with its id.
local function meets_other_key(group, target, id)
  local done = target.kept and contains(group.when, '=') and call('GET', target.prefix .. 'done:' .. id)
  if not done then return false end
  local _, key = marks('0|0|' .. call('HGET', group.key, 'record'))
  return has_other_key(select(2, split_letter(done)), key)
end

local function cancel_group(group)
  forget_group(group)
  local target = string.find(group.when, '[uwl]') and reach(group.target)
  local id = string.match(group.entry, '^[^|]+')
  if target and not meets_other_key(group, target, id) then forget_done(target, {id}) end
  note_event(group.outer, 'cancelled')
end

local function complete_group(group)
  local target = group.moving == '' and reach(group.target)
  if not target then return end
  local record, json = unpack(call('HMGET', group.key, 'record', 'json'))
  local stand_in = string.match(json, '^{"standIn":"([^"]+)') or ''
  local at = header_at(record, '${AFTER_HEADER}')
  record = string.sub(record, 1, at - 1) .. join(group.counts, ',') .. string.sub(record, at)
  note_new(target, record, add_to(target, {group.when, record}, group.window, {stand_in}) == '0')
  if not membership_of(record) then note_event(group.outer, 'done') end
  forget_group(group)
end

-- Adds to the counts, which are a text as in the hash.
local function add_counts(group, text)
  for i, number in ipairs(numbers_of(text)) do group.counts[i] = group.counts[i] + number end
  group.has_changed = true
  local size, done, dead, cancelled, expired = unpack(group.counts)
  local ended = done + cancelled + expired + (group.on_dead == 'continue' and dead or 0)
  if ended >= size then complete_group(group) end
end

local function count_event(group, event)
  if event == 'discarded' and group.on_dead == 'continue' then return end
  local policies = {dead = group.on_dead, cancelled = group.on_cancelled, discarded = group.on_cancelled}
  if policies[event] == 'cancel' then return cancel_group(group) end
  local changes = {done = '0,1', dead = '0,0,1', revived = '0,0,-1', cancelled = '0,0,0,1',
    discarded = '0,0,-1,1', expired = '0,0,0,0,1'}
  add_counts(group, changes[event] or whole(event - 1))
end

local function update_groups()
  local at = 1
  -- A group that ends may add an event for its outer one.
  while events[at] do
    local queue, id = string.match(events[at], '^([^|]+)|([^|]+)')
    local group = queue and read_group(prefix_of(queue), id)
    if group then count_event(group, events[at + 1]) end
    at = at + 2
  end
  -- Last, because a full database cannot take a count back.
  for key, group in pairs(loaded) do
    if group and group.has_changed then
      -- A member in another queue may count before this queue's undo log is read. Then both counts stay.
      local counts = join(group.counts, ',')
      group.restore.only_if = {{counts, 'HGET', key, 'counts'}, {QUEUE, 'HGET', key, 'by'}}
      store({'HSET', key, 'counts', counts, 'moving', group.moving, 'by', QUEUE}, group.restore)
    end
  end
  forget_events()
end

-- Carries out a GroupChange other than open, or runNow.
local function change_group(group, kind, counts)
  if kind == 'cancel' then cancel_group(group)
  elseif kind == 'forget' then forget_group(group)
  elseif kind == 'runNow' then complete_group(group)
  elseif kind == 'leave' or kind == 'arrive' and group.moving == 'in' then
    group.moving = kind == 'leave' and 'out' or ''
    add_counts(group, counts)
  end
  update_groups()
end
`;

/** Needs `ADD`. */
export const GROUPS = exposing(
  [
    "reach",
    "add_to",
    "announce_messages",
    "forget_events",
    "read_group",
    "open_group",
    "group_holding",
    "note_event",
    "note_member",
    "note_new",
    "update_groups",
    "change_group",
  ],
  OTHER_QUEUES + STORAGE + RULES,
);

/** Arguments: generation; kind; id; the group to open, or the counts. Reply: `ok`, 1 if it existed. */
export const CHANGE_GROUP = script(
  [ADD, GROUPS],
  lua`
local kind, id, text = arg(), arg(), arg()
prepare()
local group = read_group(PREFIX, id)
if kind == 'open' then open_group(state, text) elseif group then change_group(group, kind, text) end
conclude()
return {'ok', group and 1 or 0}
`,
);

/**
 * Arguments: generation; the range of ids, as two; the most groups; their most bytes, roughly. Reply: `ok`,
 * four fields for each group, and 1 if their size ended the list.
 */
export const LIST_GROUPS = script(
  [],
  lua`
local min, max, most, room = arg(), arg(), arg(), tonumber(arg())
local groups = {}
for _, id in ipairs(call('ZRANGEBYLEX', PREFIX .. 'groups', min, max, 'LIMIT', 0, most)) do
  if room < 0 then return {'ok', groups, 1} end
  local fields = call('HMGET', PREFIX .. 'members:' .. id, 'json', 'counts', 'moving', 'at')
  if fields[1] then
    groups[#groups + 1] = fields
    room = room - #fields[1]
  end
end
return {'ok', groups, 0}
`,
);
