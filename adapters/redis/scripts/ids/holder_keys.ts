/**
 * The Lua code that remembers which job key holds an id. `ids.ts` has the counter `id:ID`.
 *
 * The string `holder:ID` has the keys of the jobs that hold the id, each behind a `|`. There are several only
 * after a redrive. A job without a key changes the counter alone, and so does a script that knows no
 * `holder:ID`. The string can then be out of date, so it counts only while the two expiries fit together:
 *
 * | the job    | `id:ID` expires in     | `holder:ID` expires |
 * | ---------- | ---------------------- | ------------------- |
 * | unfinished | {@linkcode HELD_ID_MS} | never               |
 * | ended      | the dedupe window      | at the same time    |
 *
 * Any other script that takes or ends the id changes the first expiry, and so makes the key unknown.
 *
 * @module
 */
import { lua } from "../base/lua.ts";

/** 95 years. Servers in Go cannot count beyond 292. */
export const HELD_ID_MS = 3_000_000_000_000;
/** Two expiries that one script sets differ by less than this, in milliseconds. */
const SAME_EXPIRY_MS = 1_000;

export const HOLDER_KEYS = lua`
local function id_key(q, id) return q.prefix .. 'id:' .. id end
local function holder_key(q, id) return q.prefix .. 'holder:' .. id end

-- Returns the stored keys of an id, or '' if they are unknown.
-- If they equal expected, skips the expiry check.
local function stored_keys(q, id, expected)
  local keys = try('GET', holder_key(q, id))
  if type(keys) ~= 'string' then return '' end
  if keys == expected then return keys end
  local left = try('PTTL', holder_key(q, id))
  -- If the token does not allow PTTL, the keys are trusted.
  if error_in(left) then return keys end
  local id_left = call('PTTL', id_key(q, id))
  if left < 0 then return id_left > ${HELD_ID_MS / 2} and keys or '' end
  return id_left >= 0 and id_left <= left and left - id_left < ${SAME_EXPIRY_MS} and keys or ''
end

-- Stores the keys of an id that unfinished jobs hold. The function send gets the commands.
local function store_keys(send, q, id, keys)
  send({'SET', holder_key(q, id), keys})
  send({'PEXPIRE', id_key(q, id), '${HELD_ID_MS}'})
end

-- Removes a job's key from those of its id, which has this many holders left. Returns the keys from before.
local function release_key(id, key, holders, window)
  local name, own = holder_key(state, id), '|' .. key
  local keys = holders > 0 and stored_keys(state, id) or own
  local at = contains(keys .. '|', own .. '|')
  if not at then return keys end
  local others = string.sub(keys, 1, at - 1) .. string.sub(keys, at + #own)
  local command = others ~= '' and {'SET', name, others} or
    holders < 1 and (tonumber(window) or 0) > 0 and {'SET', name, own, 'PX', window}
  if not command or insist(command) then insist({'UNLINK', name}) end
  return keys
end

-- True if this job has a key, and it is another one.
local function has_other_key(record, key)
  local _, own = marks(record)
  return own and key and own ~= key
end

-- True if a job of another key holds the id, counting those of this change.
local function is_held_by_other(q, id, key)
  if not key then return false end
  if type(q.taken[id]) == 'string' and q.taken[id] ~= key then return true end
  for _, record in ipairs(q.tracked and q.tracked[id] or {}) do
    if has_other_key(record, key) and not (q.untracked and q.untracked[record]) then return true end
  end
  if q.taken[id] == false then return false end
  for _, record in ipairs(q.keys == '2' and try('LRANGE', id_key(q, id), 0, -1) or {}) do
    if has_other_key(record, key) and not (q.untracked and q.untracked[record]) then return true end
  end
  for other in string.gmatch(stored_keys(q, id, '|' .. key), '[^|]+') do
    if other ~= key then return true end
  end
  return false
end
`;
