/**
 * The Lua code for the texts that are saved with jobs.
 *
 * A text is a part of its job's record. Rewriting the record for each append would take quadratic time, so
 * appends collect in the list `appended:LEASE` until the job leaves its lease. An entry is the job's slot and
 * the JSON of a text. A slot alone drops the texts before it. Scripts only look for such lists once the
 * queue's field `appends` is set.
 *
 * Reading the list for `Commit.continues` would cost each save a command. So a save returns the list's
 * length, and the next one of that lease brings it back. A shorter list has lost writes.
 *
 * @module
 */
import { lua } from "../base/lua.ts";

/** The part that reads appended texts. */
export const APPENDED = lua`
-- Returns the part of a record before its saved text, the text as JSON without quotes, and the rest.
local function split_saved(record)
  local body = level_of(record) and contains(record, '\n')
  if not body then return end
  local tab = math.min(body, contains(record, '\t') or body)
  return string.sub(record, 1, tab - 1), string.sub(record, tab + 2, body - 2), string.sub(record, body)
end

-- Returns held jobs with their whole texts. The first one is in the slot first.
local function with_appended(lease, records, first)
  if not state.appends then return records end
  if not state.appended or state.appended.lease ~= lease then
    local by_slot = {lease = lease}
    for _, entry in ipairs(call('LRANGE', PREFIX .. 'appended:' .. lease, 0, -1)) do
      local slot, quote = string.match(entry, '^(%d+)("?)')
      by_slot[slot] = quote ~= '' and (by_slot[slot] or {})
      if by_slot[slot] then table.insert(by_slot[slot], string.sub(entry, #slot + 2, -2)) end
    end
    state.appended = by_slot
  end
  for i, record in ipairs(records) do
    local texts = state.appended[whole(first + i - 1)]
    local head, text, rest = split_saved(texts and record or '')
    if head then records[i] = head .. '\t"' .. text .. join(texts, '') .. '"' .. rest end
  end
  return records
end
`;

/** The part that changes texts. Needs `APPENDED`. */
export const SAVES = lua`
-- Returns the record with which a job leaves its lease.
local function with_last_text(lease, record, verdict)
  -- The text may list children and records. If they are not added, a redrive has to add them again.
  if verdict.saved and not (verdict.is_tied and why_unreachable(verdict.follow_ups)) then
    if verdict.is_appended then record = with_appended(lease, {record}, verdict.slot)[1] end
    local head, text, rest = split_saved(record)
    local start = verdict.is_appended and text or ''
    if head then record = head .. '\t"' .. start .. string.sub(verdict.saved, 2) .. rest end
  elseif state.appends and (verdict.kind ~= 'a' or why_unreachable(verdict.follow_ups)) then
    record = with_appended(lease, {record}, verdict.slot)[1]
  else
    return record
  end
  measure(state, #record)
  return record
end

-- True if a job's text lacks the save that its verdict continues.
local function lacks_save(lease, record, verdict)
  local _, text = split_saved(record)
  if not text or text >= verdict.continues then return false end
  with_appended(lease, {}, 1)
  for _, added in ipairs(state.appends and state.appended[whole(verdict.slot)] or {}) do
    -- It begins with an escaped line break.
    if string.sub(added, 3) >= verdict.continues then return false end
  end
  return true
end

-- Adds an entry to a lease's list. Returns the new length, or nil if the list has lost writes.
-- A text says that the follow-ups of its save are stored, so it waits for them. No verdict of the change follows.
local function add_entry(lease, entry, verdict)
  local key, known_length = PREFIX .. 'appended:' .. lease, verdict.known_length
  if verdict.follow_ups[1] then
    local stored = call('LLEN', key)
    if stored < known_length then return end
    on_commit({only_if = {{stored, 'LLEN', key}}, 'RPUSH', key, entry})
    return stored + 1
  end
  local length = must({'RPUSH', key, entry})
  if length > known_length then
    on_undo({'RPOP', key})
    return length
  end
  must({'RPOP', key})
end

-- Carries out a save or an append. Returns the record that the lease holds afterwards, and the length of its
-- list if that has grown. Returns nothing if the list has lost writes.
local function save_text(lease, record, verdict)
  local slot, length = whole(verdict.slot), nil
  state.appended = nil
  if verdict.kind == 'p' then
    if not state.appends then set_field(state, 'appends', '1') end
    length = add_entry(lease, slot .. verdict.saved, verdict)
    return length and record, length
  end
  local head, text = split_saved(record)
  -- A late copy of a save changes nothing.
  if not head or text ~= '' and text >= string.sub(verdict.saved, 2, -2) then return record end
  local changed = with_last_text(lease, record, verdict)
  if state.appends then
    length = add_entry(lease, slot, verdict)
    if not length then return end
  end
  local command = {'LSET', lease_key(lease), slot, changed}
  if verdict.follow_ups[1] then
    on_commit(command)
  else
    must(command)
    on_undo({'LSET', lease_key(lease), slot, record})
  end
  return changed, length
end
`;
