import { MAX_UNINDEXED } from "./id_index.ts";
import { lua } from "./lua.ts";

/** Without an index, a search reads about this many bytes of one key. */
const MAX_BYTES = 1_500_000;
/** Each message lets it read this many more jobs. So cancelling 1,000 ready children needs no index. */
const JOBS_PER_MESSAGE = 4;

/**
 * The Lua code that finds the receivers of many messages in one pass. Needs `LOOKUP` and `FOUND_JOBS`.
 *
 * Jobs can share an id. An answer then goes to the one that waits for its sender.
 */
export const RECEIVERS = lua`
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
    if not search.reads_all and (seen >= search.most or bytes >= ${MAX_BYTES}) then
      search.is_partial = true
      return
    end
    local most = math.min(search.most, math.max(1, seen, math.floor(${MAX_BYTES} / state.largest)))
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
