/**
 * The Lua code for ids that callers chose.
 *
 * The key `id:ID` counts the unfinished jobs that hold this id. When the last one ends, the key expires after
 * the dedupe window. For `NewJob.unique`, the key is a list of the waiting jobs' records instead.
 * `holder_keys.ts` remembers the key of the job that holds an id.
 *
 * An id that stayed taken would swallow later jobs. So a key that cannot be updated is deleted. A change writes
 * these keys after its jobs. Until then, `q.taken` and `q.tracked` hold its ids.
 *
 * A job that is done may leave the keys `done:ID` and `ended:ID`, which a newer job with its id deletes. A
 * queue that ever had such a key has the field `kept`. Others pay no command.
 *
 * @module
 */
import { URGENT } from "../../../../src/broker.ts";
import { exposing, lua } from "../base/lua.ts";
import { HELD_ID_MS, HOLDER_KEYS } from "./holder_keys.ts";

const HOLDING = lua`
-- Returns the id that a job holds until it has ended, or nil. Then its key, if it has one.
local function held_id(record)
  local _, from, to = parse(record)
  if not from or string.sub(record, to + 2, to + 2) ~= ' ' then return nil end
  return string.sub(record, from, to), (select(2, marks(record)))
end

-- True if no job holds the id, counting those of this change. q.taken has the key of such a job, or true.
-- There, false marks an id that Redis does not have.
local function is_unheld(q, id)
  q.taken = q.taken or {}
  if q.taken[id] or q.tracked and q.tracked[id] then return false end
  return q.taken[id] == false or call('EXISTS', id_key(q, id)) == 0
end

-- Stores new ids, which are pairs of an id and its job's key or false. A token need not allow MSET.
local function store_ids(q, ids)
  in_parts(function(part)
    local command, inverse, keyed = {'MSET'}, {'UNLINK'}, {}
    for i = 3, #part, 2 do
      local name, key = id_key(q, part[i]), part[i + 1]
      inverse[#inverse + 1] = name
      if key then
        keyed[#keyed + 1] = name
        name = holder_key(q, part[i])
        inverse[#inverse + 1] = name
      end
      add_pair(command, name, key and '|' .. key or '1')
    end
    on_undo(inverse)
    if not command[4] or error_in(try(unpack(command))) then
      for i = 2, #command, 2 do must({'SET', command[i], command[i + 1]}) end
    end
    for _, name in ipairs(keyed) do must({'SET', name, '1', 'PX', '${HELD_ID_MS}'}) end
  end, '', '', ids)
end

-- Takes an id for a new job. True if it was free.
local function take_id(q, id, key, window)
  if q.window ~= window then set_field(q, 'window', window) end
  local was_free = is_unheld(q, id)
  if was_free then
    q.taken[id] = key or true
    if not q.new_ids then
      local ids = {}
      q.new_ids = ids
      on_stored(function() store_ids(q, ids) end)
    end
    add_pair(q.new_ids, id, key or false)
    if_stopped({'UNLINK', id_key(q, id), key and holder_key(q, id) or nil})
  end
  return was_free
end

-- Counts one holder less. After the last one, the id stays taken for the window. Returns how many are left.
local function count_down(id, window)
  local key = id_key(state, id)
  -- Most acks end here, without the bookkeeping of write.
  local holders, refusal = try('DECR', key), nil
  if holders == 0 and try('PEXPIRE', key, window or 0) == 1 then return 0 end
  if error_in(holders) then holders, refusal = write({'DECR', key}) end
  if refusal and contains(refusal, 'WRONGTYPE') then return end
  if refusal or holders < 1 and insist({'PEXPIRE', key, window or 0}) then insist({'UNLINK', key}) end
  return not refusal and holders
end

-- Does the same for a job with this key, or nil. Returns a function that undoes it.
local function release_id(id, key, window)
  local holders = count_down(id, window)
  local keys = holders and key and release_key(id, key, holders, window)
  return holders and function()
    -- Keeps the expiry if other holders are left. Otherwise their keys would become unknown.
    insist({'SET', id_key(state, id), holders + 1, holders > 0 and 'KEEPTTL' or nil})
    if keys and keys ~= '' then store_keys(insist, state, id, keys) end
  end
end

-- Releases the id of a job that has ended. It does not wait for the commit: a follow-up may want this id.
-- The window lasts least_ms or longer.
local function end_id(least_ms, id, key)
  local is_longer = least_ms and tonumber(least_ms) > (tonumber(state.window) or 0)
  local retake = id and release_id(id, key, is_longer and least_ms or state.window)
  if retake then on_undo(retake) end
end

-- Takes the id of a dead letter again, even if another job holds it too.
local function retake_id(id, key)
  if not id or error_in(try('GET', id_key(state, id))) then return end
  state.taken = state.taken or {}
  state.taken[id] = key or true
  if_stopped({'UNLINK', id_key(state, id), key and holder_key(state, id) or nil})
  on_stored(function()
    local holders = must({'INCR', id_key(state, id)})
    on_undo(function() release_id(id, key, state.window) end)
    if key then
      store_keys(must, state, id, (holders > 1 and stored_keys(state, id) or '') .. '|' .. key)
    elseif holders < 2 then
      must({'PERSIST', id_key(state, id)})
    end
  end)
end

-- Frees the id of a deleted job, with no window.
local function free_id(record, is_dead)
  local id, key = held_id(record)
  if not id then return end
  on_stored(function()
    if is_dead then
      local holders = try('GET', id_key(state, id))
      if not error_in(holders) and (tonumber(holders) or 0) < 1 then
        insist({'UNLINK', id_key(state, id), holder_key(state, id)})
      end
    else
      local retake = release_id(id, key, 0)
      if retake then on_undo(retake) end
    end
  end)
end

-- Frees an id that seems held, although a search has found no unfinished job. A script that stopped halfway
-- without an undo log could leave such an id.
local function free_lost_id(id)
  local holders = (state.window or state.keys == '2') and try('GET', id_key(state, id))
  if holders and (tonumber(holders) or 1) > 0 then must({'UNLINK', id_key(state, id), holder_key(state, id)}) end
end

-- Forgets the jobs that are done and have these ids, so that they are not taken for newer ones.
local function forget_done(q, ids)
  if not q.kept or #ids == 0 then return end
  in_parts(function(unlisting)
    local unlinking = {'UNLINK'}
    for i = 3, #unlisting do
      add_pair(unlinking, q.prefix .. 'done:' .. unlisting[i], q.prefix .. 'ended:' .. unlisting[i])
    end
    on_commit(function()
      local deleted, refusal = write(unlinking)
      -- Readers skip an entry that stays behind.
      if not refusal and deleted > 0 then write(unlisting) end
      return refusal
    end, {unlinking})
  end, 'ZREM', q.prefix .. 'done', ids)
end
`;

const TRACKING = lua`
local function is_urgent(record)
  return contains(record, ' ${URGENT}') and string.find(split_waits(record).signals, '\r[!-~]+ ${URGENT}')
end

-- See limits/lines.ts.
local keep_tally

-- Notes that a job waits as this record. is_ready is false for one that is delayed or in the line of its key.
local function track(q, record, is_ready)
  if q.held_by_key and (is_ready or select(3, marks(record))) then keep_tally(q, record, true) end
  if (q.limited or q.rules and contains(q.rules, '"rate"')) and is_urgent(record) then
    if not q.urged then set_field(q, 'urged', '1') end
    must({'ZADD', q.prefix .. 'urgent', 0, id_of(record)})
    q.news = true
  end
  local id = q.keys == '2' and marks(record)
  if not id then return end
  if q.untracked and q.untracked[record] then
    q.untracked[record] = nil
    return
  end
  q.tracked = q.tracked or {}
  q.tracked[id] = q.tracked[id] or {}
  table.insert(q.tracked[id], record)
end

-- Notes that it no longer does, unless the same change tracks the record again.
local function untrack(q, record)
  if q.held_by_key then keep_tally(q, record, false) end
  local id = q.keys == '2' and marks(record)
  if not id then return end
  q.untracked = q.untracked or {}
  q.untracked[record] = id
end

-- Makes the lists of NewJob.unique a part of the change, ahead of the key of its request.
local function save_tracking(q)
  local added, untracked = {}, q.untracked or {}
  for id, records in pairs(q.tracked or {}) do
    for _, record in ipairs(records) do
      if not untracked[record] then
        added[#added + 1] = {'LREM', id_key(q, id), -1, record}
        if_stopped(added[#added])
      end
    end
  end
  table.insert(change.receipts, 1, function()
    for _, inverse in ipairs(added) do
      local _, refusal = write({'RPUSH', inverse[2], inverse[4]})
      -- The key has another type while a job without NewJob.unique holds the id.
      if not refusal then on_undo(inverse) elseif not contains(refusal, 'WRONGTYPE') then fail(refusal) end
    end
  end)
  for record, id in pairs(untracked) do
    table.insert(change.untracking, {only_if = {{'', 'LINDEX', id_key(q, id), 0}}, 'LREM', id_key(q, id), 0, record})
  end
  q.tracked = nil
  q.untracked = nil
end

-- Call once no undo log can bring the untracked jobs back, and before they are deleted.
local function drop_untracked()
  for _, command in ipairs(change.untracking) do
    local refusal = insist(command)
    if refusal and not contains(refusal, 'WRONGTYPE') then insist({'UNLINK', command[2]}) end
  end
  change.untracking = {}
end
`;

export const IDS =
  exposing(
    [
      "id_key",
      "holder_key",
      "store_keys",
      "has_other_key",
      "is_held_by_other",
      "held_id",
      "is_unheld",
      "take_id",
      "end_id",
      "retake_id",
      "free_id",
      "free_lost_id",
      "forget_done",
    ],
    HOLDER_KEYS + HOLDING,
  ) + TRACKING;
