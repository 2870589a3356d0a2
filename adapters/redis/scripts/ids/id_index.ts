/**
 * The indexes that find a waiting job by its id.
 *
 * A queue has none until a search meets more than {@linkcode MAX_UNINDEXED} jobs in one key, so other queues
 * pay nothing. `build_index.ts` then sets the field `indexed`, and from there on `write` keeps them current.
 *
 * The keys `delayed`, `returned` and `lines` each have one, named `KEY:ids`. It is a sorted set of
 * `ID|SCORE|PLACE`, or for the lines of `ID|FIELD`. A list cannot delete from its middle without a scan, so
 * a long list is not indexed: its jobs move to `returned`, where they keep their order.
 *
 * No job depends on an index. One that cannot be written is deleted, and one is only used while it has as
 * many entries as there are jobs. So a job that was stored without an entry is found too.
 *
 * @module
 */
import { lua } from "../base/lua.ts";

/** A search reads at most this many jobs of a key before it asks for an index. */
export const MAX_UNINDEXED = 500;
/** A script reads about this many bytes of a key that has no index. */
export const MAX_UNINDEXED_BYTES = 1_500_000;

/** The part that keeps indexes current. */
export const INDEXING = lua`
local function index_entry(record, score, field)
  local where = field or whole(tonumber(score)) .. '|' .. string.sub(record, 1, (contains(record, '|') or 1) - 1)
  return (id_of(record) or '') .. '|' .. where
end

-- Returns the command that does to an index what this one does to its jobs, or nil. Call it beforehand.
function index_command(command)
  local name, key = command[1], command[2]
  local adds, is_line = name == 'ZADD' or name == 'HSET', name == 'HSET' or name == 'HDEL'
  local stored = not adds and try(is_line and 'HMGET' or 'ZMSCORE', key, unpack(command, 3))
  local result = {adds and 'ZADD' or 'ZREM', key .. ':ids'}
  for i = 3, #command, adds and 2 or 1 do
    local first, second, entry = command[i], adds and command[i + 1] or stored[i - 2], nil
    if is_line then
      if second and contains(first, '|') then entry = index_entry(second, nil, first) end
    elseif adds then entry = index_entry(second, first)
    elseif second then entry = index_entry(first, second) end
    if entry and adds then add_pair(result, 0, entry) elseif entry then result[#result + 1] = entry end
  end
  return #result > 2 and result or nil
end
`;

/** The part that reads indexes. Here the key `waiting` stands for the lines. */
export const LOOKUP = lua`
local function index_of(key) return (key == WAITING and LINES or key) .. ':ids' end

-- Returns the job with this score and place. Jobs with the same score are sorted by their places.
local function job_at(key, score, number)
  local low, high = call('ZCOUNT', key, '-inf', '(' .. score), call('ZCOUNT', key, '-inf', score) - 1
  while low <= high do
    local middle = math.floor((low + high) / 2)
    local record = call('ZRANGE', key, middle, middle)[1]
    local other = leading_number(record) or 0
    if other == number then return record end
    if other < number then low = middle + 1 else high = middle - 1 end
  end
end

-- Returns the number of jobs in a key, or false if its index is incomplete.
local function indexed_size(key)
  local size = call('ZCARD', key)
  return (size == 0 or try('ZCARD', index_of(key)) == size) and size
end

local function index_entries(key, id)
  return call('ZRANGEBYLEX', index_of(key), '[' .. id .. '|', '(' .. id .. '}')
end

-- Returns the job of an entry or nil, true unless the index is wrong, and the field of a job in a line.
local function indexed_job(key, id, entry)
  local field = key == WAITING and string.sub(entry, #id + 2)
  local score, number = string.match(entry, '|([^|]+)|(%d+)$')
  local record
  if field then record = call('HGET', LINES, field) else record = job_at(key, score, tonumber(number)) end
  if record and id_of(record) == id then return record, true, field end
  try('UNLINK', index_of(key))
  return nil, false
end

-- Reads jobs without an index. Also returns the fields of jobs in lines.
local function read_from_end(command, key, skip, count)
  if key == WAITING then return in_line(state, -skip - count, -skip - 1) end
  return call(command, key, -skip - count, -skip - 1)
end
`;
