import { REMEMBER_GROUP_MS } from "../../../kit/remembered.ts";
import { lua } from "../base/lua.ts";

/**
 * The Lua code for the jobs that verdicts add. Needs `GROUPS` and `RECORD_WRITES`.
 *
 * Four kinds of follow-ups are no jobs, and have a word in place of the delay. With `open`, the record is a
 * group to store. With `member`, it is the acked job's membership, and the field `group` is its event. With
 * `message`, it is the value, `window` is the kind, and `group` is `SENDER|RECEIVER`. With `record`, it is
 * the text of a record in this queue, `window` is its delay, and `group` is its name.
 */
export const FOLLOW_UPS = lua`
-- Returns the error of a dead letter as JSON, if one of the follow-ups can never be added.
local function why_unreachable(follow_ups)
  for _, follow_up in ipairs(follow_ups) do
    local name = follow_up.queue
    local q, refusal = state, nil
    if follow_up.when ~= 'record' then q, refusal = reach(name) end
    if q and follow_up.when == 'member' then
      name = string.match(follow_up.record, '^[^|]+')
      q, refusal = reach(name)
    end
    if not q then
      return '"The job ran, but Redis refused to add its ' ..
        (follow_up.when == 'message' and 'message' or 'next job') .. ' to the queue ' .. name ..
        ' (' .. string.gsub(refusal, '[%c"\\]', ' ') ..
        '). That needs a Redis without cluster mode or Lua Strict Key Locking, and a token for both queues"'
    end
  end
end

-- Counts an ack for the FollowUp.group 'SIZE|ID' in groups. True if it is the last one.
local function completes(groups, q, name)
  local bar = contains(name, '|')
  local key = q.prefix .. 'group:' .. string.sub(name, bar + 1)
  if not groups[key] then
    local stored = tonumber(try('GET', key))
    groups[key] = {stored = stored, acks = stored or 0}
  end
  local group = groups[key]
  group.acks = group.acks + 1
  if group.acks >= tonumber(string.sub(name, 1, bar - 1)) then group.acks = 0 end
  return group.acks == 0
end

local function save_groups(groups)
  for key, group in pairs(groups) do
    if group.acks == 0 then
      on_commit({'UNLINK', key})
    else
      must({'SET', key, group.acks, 'PX', '${REMEMBER_GROUP_MS}'})
      on_undo(group.stored and {'SET', key, group.stored, 'PX', '${REMEMBER_GROUP_MS}'} or {'UNLINK', key})
    end
  end
end

-- Adds the follow-ups of a lease's verdicts, many at once. Leaves out those whose group has unfinished jobs.
local function add_follow_ups(follow_ups)
  local batches, by_name, groups, writes = {}, {}, {}, {names = {}, texts = {}, times = {}}
  for _, follow_up in ipairs(follow_ups) do
    -- Only a dead letter gets here with a queue that cannot be reached.
    local q = follow_up.when ~= 'record' and reach(follow_up.queue)
    if follow_up.when == 'record' then
      note_write(writes, follow_up.group, follow_up.record, follow_up.window)
    elseif q and follow_up.when == 'open' then
      open_group(q, follow_up.record)
    elseif follow_up.when == 'member' then
      note_event(follow_up.record, follow_up.group)
    elseif follow_up.when == 'message' then
      local sender, receiver = string.match(follow_up.group, '^([^|]+)(|[^|]+)')
      send_message(follow_up.window, follow_up.queue .. receiver, state, sender, follow_up.record)
    elseif q and (follow_up.group == '' or completes(groups, q, follow_up.group)) then
      local name = q.prefix .. follow_up.window
      if not by_name[name] then
        by_name[name] = {q = q, window = follow_up.window, jobs = {}, stand_ins = {}}
        batches[#batches + 1] = by_name[name]
      end
      add_pair(by_name[name].jobs, follow_up.when, follow_up.record)
      table.insert(by_name[name].stand_ins, follow_up.stand_in or '')
    end
  end
  for _, batch in ipairs(batches) do
    local digits = add_to(batch.q, batch.jobs, batch.window, batch.stand_ins)
    for i = 1, #digits do
      local digit, record = string.sub(digits, i, i), batch.jobs[2 * i]
      note_new(batch.q, record, digit == '0')
      if digit == '1' then
        state.duplicates = state.duplicates or {}
        table.insert(state.duplicates, {name_of(batch.q), id_of('0|0|' .. record)})
      end
    end
  end
  change.post_messages()
  if writes.names[1] then write_batch(read_batch(writes.names), writes, on_commit) end
  update_groups()
  -- Last, because a full database cannot take a count back.
  save_groups(groups)
end
`;
