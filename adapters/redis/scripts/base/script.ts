/**
 * Assembles scripts, and commits or undoes their changes. Read `writes.ts` first.
 *
 * A script that moves jobs begins with `prepare()` and ends with `conclude()`.
 *
 * @module
 */

import { STOPPING } from "../delivery/stopping.ts";
import { INDEXING } from "../ids/id_index.ts";
import { IDS } from "../ids/ids.ts";
import { TURNS } from "../limits/keys.ts";
import { KEY_LINES } from "../limits/lines.ts";
import { LIMITS } from "../limits/rules.ts";
import { RECORDS } from "../storage/job_record.ts";
import { READY } from "../storage/ready.ts";
import { RECOUNT } from "../storage/recount.ts";
import { TAILS } from "../storage/tails.ts";
import { WAITS } from "../storage/waits.ts";
import { HEAD } from "./head.ts";
import { exposing, lua } from "./lua.ts";
import { WRITES } from "./writes.ts";

const CHANGES = lua`
-- Completes the current change. This queue's counters stay in memory until conclude, which saves commands.
local function commit()
  if change.messages[1] then change.post_messages() end
  for _, q in ipairs(queues) do
    if q.lines and (q ~= state or next(q.joined) or next(q.gone)) then save_lines(q) end
    if q.tracked or q.untracked then save_tracking(q) end
    q.taken = nil
    q.new_ids = nil
  end
  if #change.undos + #change.receipts + #change.removals == 0 then return end
  if change.receipts[1] and change.undos[1] then save_logs() end
  for _, work in ipairs(change.receipts) do work() end
  change.receipts = {}
  if change.removals[1] then log_removals() end
  drop_untracked()
  local failure
  for i, removal in ipairs(change.removals) do
    local refusal = not (failure and removal.is_index) and insist(removal.run or removal)
    -- Until something is deleted, the change can still be undone.
    if refusal and i == 1 then fail(refusal) end
    failure = failure or refusal
  end
  reset_logs()
  change.undos = {}
  change.removals = {}
  state.has_unsaved_counters = state.keys or state.rules
  if failure then
    for _, q in ipairs(queues) do distrust(q) end
    error(failure, 0)
  end
end

local function copy(original)
  local result = {}
  for name, value in pairs(original) do result[name] = type(value) == 'table' and copy(value) or value end
  return result
end

-- Runs work as a change of its own, which the script can do without. If Redis refuses a write, the change is
-- undone, and this returns the error.
local function optional(work)
  commit()
  local before = copy(queues)
  change.refusal = false
  local is_done, failure = pcall(function()
    work()
    commit()
  end)
  if is_done then return end
  if not change.refusal then error(failure, 0) end
  undo()
  while #queues > #before do table.remove(queues) end
  for i, q in ipairs(queues) do
    for name in pairs(copy(q)) do q[name] = nil end
    for name, value in pairs(before[i]) do q[name] = value end
  end
  return change.refusal
end

-- Commits, calls the next jobs of keys, saves the counters, and wakes workers that may find jobs now.
-- A claim passes how many jobs it took, and true if it left no ready job behind.
local function conclude(claimed, took_all)
  commit()
  if state.lines or state.ended then
    end_turns()
    -- If the next jobs cannot be called now, the recount calls them.
    if any_has_next(state) and optional(open_up) then distrust(state) end
    save_lines(state)
    commit()
    if state.called > (claimed or 0) then state.news = true end
  end
  local most = state.rules and rules_of(state).running
  if most then
    local held = state.held - state.freed
    if state.held >= most and held < most and not took_all then state.news = true end
    save_held(state, held)
  end
  state.has_unsaved_counters = false
  if state.news then call('PUBLISH', PREFIX .. 'wake', '1') end
  state.news = false
end

local function prepare()
  if recount(state) then conclude() end
end

-- Returns the reply of main. If main fails, its current change is undone.
local function run(main)
  local is_done, reply = pcall(main)
  if not is_done then
    undo()
    if state.has_unsaved_counters then distrust(state) end
  end
  if change.full_key and not change.brings_jobs then
    try('HSET', KEYS[1], 'full', whole(now()) .. '|' .. change.full_key)
  end
  local refusal = close_logs()
  if is_done and not refusal then return reply end
  local message = is_done and refusal or error_in(reply) or tostring(reply)
  if is_denied(message) then try('HDEL', QUEUE, 'checked') end
  return {err = message}
end
`;

const COMMON =
  WRITES +
  RECORDS +
  WAITS +
  TAILS +
  INDEXING +
  IDS +
  READY +
  STOPPING +
  LIMITS +
  KEY_LINES +
  TURNS +
  exposing(["create", "recount"], RECOUNT) +
  CHANGES;

/**
 * Returns a whole script.
 *
 * @param libraries the functions that it needs beside the common ones. Each may use those before it.
 * @param main the code that returns the reply.
 * @param fastPath code that may return the reply before any library is defined.
 */
export function script(libraries: readonly string[], main: string, fastPath = ""): string {
  const rest = `${COMMON}${libraries.join("")}return run(function()${main}end)`;
  // The wrapper makes the libraries faster to define. Lua finds a closure's variables by a linear search of
  // the locals, and inside the wrapper those of the head are upvalues, which need no search.
  return `${HEAD}${fastPath}return (function()${rest} end)()`;
}
