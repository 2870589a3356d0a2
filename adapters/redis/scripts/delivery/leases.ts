import { REMEMBER_LEASE_MS } from "../../../kit/remembered.ts";
import { lua } from "../base/lua.ts";
import { APPENDED } from "./saves.ts";
import { STOPPED } from "./stopping.ts";

/** The Lua code that ends leases. */
export const ENDING_LEASES = lua`${APPENDED}${STOPPED}
-- Replaces a lease by its outcome: a digit for each delivery, 0 if it was settled and 1 if it was lost.
-- The outcome is '' if all were settled, and '*' if all were lost. A full database just forgets the lease.
local function end_lease(id, outcome)
  local key = lease_key(id)
  local commands = {{'SET', key, outcome, 'PX', ${REMEMBER_LEASE_MS}}, {'ZREM', LEASES, id}}
  if state.appends then table.insert(commands, 2, {'UNLINK', PREFIX .. 'appended:' .. id}) end
  on_commit(function()
    local refusal = insist(commands[1]) and insist({'UNLINK', key})
    -- An entry that stays behind is removed at its deadline.
    for i = 2, refusal and 0 or #commands do insist(commands[i]) end
    return refusal
  end, commands)
end

-- Returns held jobs to their old places. With charge, the attempt counts and each job becomes a suspect.
local function put_back(records, charge)
  local returned = {}
  for i, record in ipairs(records) do
    local number, at, attempts, suspect, level, rest = read(record)
    if charge then
      attempts = attempts + 1
      suspect = '1'
    end
    returned[i] = record_of(number, at, attempts, suspect, level, rest)
    track(state, returned[i], true)
  end
  to_returned(state, returned)
  if not state.keys then return end
  local keys = keys_of(returned)
  load(state, keys)
  for _, key in ipairs(keys) do
    local line = line_of(state, key)
    line.up = line.up + 1
  end
end

-- Ends a lease and puts its unsettled jobs back. Returns their number and their bytes.
local function take_back(id, charge)
  local records, outcome, bytes = {}, '', 0
  for _, record in ipairs(with_appended(id, try('LRANGE', lease_key(id), 1, -1), 1)) do
    outcome = outcome .. (record == SETTLED and '0' or '1')
    if record ~= SETTLED then
      records[#records + 1] = record
      bytes = bytes + #record
      if state.appends then measure(state, #record) end
    end
  end
  put_back(records, charge)
  end_lease(id, #records == #outcome and '*' or outcome)
  stopped(id)
  state.freed = state.freed + #records
  return #records, bytes
end
`;
