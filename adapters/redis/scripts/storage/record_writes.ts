/**
 * The Lua code that writes the records of `src/port/records.ts`, for `writeRecords` and for commits.
 * `queue_records.ts` describes their keys.
 *
 * The pages of a run form a series: their names differ only in the number at the end. Each series has a hash
 * of its own. A page that is in the common hash instead stays there until it is deleted.
 *
 * @module
 */
import { MAIN_RECORD } from "../../../../src/broker.ts";
import { OWNERS, RUN_PREFIX } from "../../../kit/core.ts";
import { lua } from "../base/lua.ts";

export const RECORD_WRITES = lua`
local function version_in(text) return text and string.match(text, '^[^|]*') or '' end

local known_series = {}
-- Returns what a page's name has in front of its number, or nil.
local function series_of(name)
  if known_series[name] == nil then
    local series = string.sub(name, 1, ${RUN_PREFIX.length}) == '${RUN_PREFIX}' and string.match(name, '^(${RUN_PREFIX}[^:]+:)%d+$')
    known_series[name] = series ~= '${OWNERS.after}' and series or false
  end
  return known_series[name] or nil
end

-- Returns the names by their series, and those in the order of their first name. Others have the series ''.
local function by_series(names, is_common)
  local groups, order = {}, {}
  for _, name in ipairs(names) do
    local series = not is_common[name] and series_of(name) or ''
    if not groups[series] then order[#order + 1] = series end
    groups[series] = groups[series] or {}
    table.insert(groups[series], name)
  end
  return groups, order
end

-- Returns the texts by their names, and the set of names that the common hash has.
local function read_texts(names)
  local texts, is_common, others, groups = {}, {}, {}, by_series(names, {})
  for series, some in pairs(groups) do
    local found = series ~= '' and read_many('HMGET', PREFIX .. 'records:' .. series, some) or {}
    for i, name in ipairs(some) do
      if found[i] then texts[name] = found[i] else others[#others + 1] = name end
    end
  end
  for i, text in ipairs(read_many('HMGET', PREFIX .. 'records', others)) do
    texts[others[i]] = text
    is_common[others[i]] = text and true
  end
  return texts, is_common
end

-- Adds a write to a batch, which has names, texts and times. It replaces an earlier write of that name.
local function note_write(batch, name, text, delay)
  if batch.texts[name] == nil then table.insert(batch.names, name) end
  batch.texts[name] = text ~= '' and text
  batch.times[name] = text ~= '' and delay ~= '' and whole(now() + delay)
end

-- Returns the records with these names, as a batch.
local function read_batch(names)
  local texts, is_common = read_texts(names)
  local batch = {names = names, texts = texts, times = {}, is_common = is_common}
  local has_times = string.find(state.records or '', '^[^|]')
  local times = has_times and read_many('ZMSCORE', PREFIX .. 'records:due', names) or {}
  for i, name in ipairs(names) do batch.times[name] = times[i] or false end
  return batch
end

-- Stores the texts of one hash. Returns a function that deletes the others.
local function change_texts(send, remove, from, to, series, names)
  local key, texts, added, deleted = PREFIX .. 'records', {}, {}, {}
  local hash = series == '' and key or key .. ':' .. series
  for _, name in ipairs(names) do
    if to.texts[name] then add_pair(texts, name, to.texts[name]) else table.insert(deleted, name) end
    if to.texts[name] and not from.texts[name] then add_pair(added, 0, name) end
  end
  if series == '' then in_parts(send, 'ZADD', key .. ':names', added)
  elseif added[1] then send({'ZADD', key .. ':runs', 0, series}) end
  in_parts(send, 'HSET', hash, texts)
  return function()
    if series == '' then in_parts(remove, 'ZREM', key .. ':names', deleted) end
    in_parts(remove, 'HDEL', hash, deleted)
    if series == '' or not deleted[1] then return end
    local function unlist() if call('EXISTS', hash) == 0 then insist({'ZREM', key .. ':runs', series}) end end
    if remove == on_commit then on_commit(unlist) else unlist() end
  end
end

-- Returns how many due times it sets, and how many it removes.
local function change_records(send, remove, from, to)
  local groups, order = by_series(to.names, from.is_common or to.is_common)
  local deletes, due, undue = {}, {}, {}
  for i, series in ipairs(order) do deletes[i] = change_texts(send, remove, from, to, series, groups[series]) end
  for _, name in ipairs(to.names) do
    if to.times[name] then add_pair(due, to.times[name], name)
    elseif from.times[name] then table.insert(undue, name) end
  end
  in_parts(send, 'ZADD', PREFIX .. 'records:due', due)
  in_parts(remove, 'ZREM', PREFIX .. 'records:due', undue)
  for _, delete in ipairs(deletes) do delete() end
  return #due / 2, #undue
end

-- Notes how to restore the records, because a text and its due time belong together. A page stands alone.
local function note_restoring(old, new)
  local names = {}
  for _, name in ipairs(old.names) do
    if not series_of(name) then names[#names + 1] = name end
  end
  if #names == 0 then return end
  change.is_logged = true
  if_stopped({'HSET', QUEUE, 'records', state.records or '|'})
  change_records(if_stopped, if_stopped, new, {names = names, texts = old.texts, times = old.times, is_common = {}})
  save_logs()
end

-- Replaces the batch old by new. The function remove gets the deletes: must, or on_commit.
local function write_batch(old, new, remove)
  for _, name in ipairs(new.names) do
    if new.texts[name] and series_of(name) then mark_runs(state) end
  end
  -- A schedule's record says that its jobs are stored.
  if state.lines and next(state.joined) then save_joined(state) end
  note_restoring(old, new)
  on_undo(function() change_records(insist, insist, new, old) end)
  local timed, untimed = change_records(must, remove, old, new)
  local main = new.texts['${MAIN_RECORD}']
  if timed + untimed == 0 and main == nil then return end
  local first, at = call('ZRANGE', PREFIX .. 'records:due', 0, untimed, 'WITHSCORES'), 1
  while first[at] and new.times[first[at]] == false do at = at + 2 end
  local version = main == nil and string.match(state.records or '|', '|([^|]*)') or version_in(main)
  local summary = (first[at + 1] or '') .. '|' .. version
  if summary == state.records then return end
  forget_outlook(DELAYED)
  -- The undo log that lists the change's removals stores it, which saves a command.
  set_field(state, 'records', summary, change.removals[1] and set_with_log)
end
`;
