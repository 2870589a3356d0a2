import { lua } from "../base/lua.ts";
import { REPORT } from "../messages/watched.ts";

export const DROP_DONE = lua`
-- Deletes the oldest finished jobs at once, 1,000 at most. Returns how many of them had not expired.
local function drop_done(most)
  local keys = call('ZRANGE', DONE, 0, math.min(most, 1000) - 1)
  if #keys == 0 then return 0 end
  for i, id in ipairs(keys) do keys[i] = PREFIX .. 'done:' .. id end
  local dropped = call('UNLINK', unpack(keys))
  call('ZREMRANGEBYRANK', DONE, 0, #keys - 1)
  return dropped
end
`;

/** The Lua code for dead letters and kept finished jobs. */
export const ENDED = lua`${REPORT}
-- Stores a dead letter. Its first line is 'diedAt|error'.
local function add_dead(line, record)
  local number = places(state, 1)
  local field = place(number)
  local entry, letter = id_of(record) .. '|' .. field, line .. '\n' .. detach(record, field)
  store({'ZADD', DEAD_ORDER, whole(number), field}, {'ZREM', DEAD_ORDER, field},
    {'ZADD', DEAD_IDS, 0, entry}, {'ZREM', DEAD_IDS, entry},
    {'HSET', DEAD, field, letter}, {'HDEL', DEAD, field})
end

-- Makes a dead letter of a job. The error is JSON. The claim counts as an attempt, unless their number is
-- given as had. The id is for a malformed record. For least_ms see end_id.
local function bury(record, id, why, had, least_ms)
  local number, at, attempts, suspect, level, rest = read(record, id)
  add_dead(whole(now()) .. '|' .. why, record_of(number, at, had or attempts + 1, suspect, level, rest))
  end_id(least_ms, held_id(record))
end

-- Returns the record with which a dead letter runs again, and takes its id.
local function revive(record)
  local number, at, _, _, level, rest = read(record)
  retake_id(held_id(record))
  return record_of(number, at, 0, '0', level, rest)
end

-- Returns the fields of the dead letters with this id.
local function dead_fields(id)
  local fields = call('ZRANGEBYLEX', DEAD_IDS, '[' .. id .. '|', '(' .. id .. '}')
  for i, member in ipairs(fields) do fields[i] = string.sub(member, #id + 2) end
  return fields
end

-- Deletes dead letters. An index may outlive its letter, so readers skip fields that are empty.
local function remove_dead(fields, records)
  local members = {}
  for i, field in ipairs(fields) do members[i] = (id_of(records[i]) or '') .. '|' .. field end
  in_parts(on_commit, 'HDEL', DEAD, fields)
  in_parts(unindex, 'ZREM', DEAD_ORDER, fields)
  in_parts(unindex, 'ZREM', DEAD_IDS, members)
end
${DROP_DONE}`;
