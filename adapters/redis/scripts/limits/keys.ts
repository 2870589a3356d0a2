/**
 * The Lua code that lets the jobs of a key (`NewJob.key`) take turns.
 *
 * At most one job of a key is up next, which means ready or delayed by the key's rate. It stays in turn until
 * it has ended. The other jobs wait in the line of their key (see `lines.ts`).
 *
 * @module
 */
import { lua } from "../base/lua.ts";

/** One read looks for a line's first job behind at most this many gaps. */
const MAX_GAPS = 100;

export const TURNS = lua`
-- True if it is the turn of the first job in a line.
local function has_next(q, line)
  return not q.is_frozen and line.up <= 0 and line.turn < most_of(q, line) and length_of(line) > 0
end

local function any_has_next(q)
  for _, key in ipairs(q.touched) do
    if has_next(q, q.lines[key]) then return true end
  end
  return false
end

-- Picks one job of each touched key whose turn it is, and returns the picks and the fields to read for them.
-- For a claim more rounds follow, because its jobs run at once and others of their keys may run beside them.
local function pick_rounds(q, most, is_claim)
  local picks, fields = {}, {}
  repeat
    local round = {}
    for _, key in ipairs(q.touched) do
      local line = q.lines[key]
      if has_next(q, line) and not (is_claim and line.starts > now()) then round[#round + 1] = key end
    end
    -- A round that does not fit is left out as a whole, so that all keys get the same number of jobs.
    if #picks + #round > most then break end
    local more = is_claim and #round > 0
    for _, key in ipairs(round) do
      local line = q.lines[key]
      -- With three gaps in the line, the job can be at any of the first four numbers.
      local pick = {key = key, first = line.first, last = line.first + math.min(line.gaps, ${MAX_GAPS})}
      for number = pick.first, pick.last do fields[#fields + 1] = field_of(key, number) end
      picks[#picks + 1] = pick
      line.first = line.first + 1
      line.turn = line.turn + 1
      if not is_claim then line.up = 1
      else next_of_key(q, line) end
      -- The start of a line with gaps is unknown until its fields are read.
      if line.gaps > 0 then more = false end
    end
  until not more
  return picks, fields
end

-- Takes the jobs whose turn it is from their lines. Returns them, and when each may start.
local function next_jobs(q, most, is_claim)
  local records, starts = {}, {}
  while q.lines do
    local picks, fields = pick_rounds(q, most - #records, is_claim)
    local found, has_missed = read_fields(q, fields), false
    for _, pick in ipairs(picks) do
      local line, number = q.lines[pick.key], pick.first
      -- The gaps before the job leave the line.
      while not found[field_of(pick.key, number)] and number < pick.last do
        number = number + 1
        line.first = line.first + 1
        line.gaps = line.gaps - 1
      end
      local field = field_of(pick.key, number)
      if found[field] then
        records[#records + 1] = found[field]
        starts[#records] = line.starts
        empty_field(q, field, found[field])
      else
        line.gaps = math.max(0, line.gaps - 1)
        line.turn = line.turn - 1
        line.up = 0
        has_missed = true
      end
    end
    if #picks == 0 or not (is_claim or has_missed) then break end
  end
  return records, starts
end

-- Makes those jobs ready. Returns how many are ready, and how many are delayed by the rate of their key.
local function call_next(q)
  local records, starts = next_jobs(q, math.huge)
  local due, later = {}, {}
  for i, record in ipairs(records) do
    if starts[i] > now() then
      record = signed(record, '>')
      track(q, record)
      add_pair(later, whole(math.ceil(starts[i])), record)
    else
      due[#due + 1] = record
    end
  end
  to_end(q, due, true)
  zadd(q.prefix .. 'delayed', later)
  return #due, #later / 2
end

-- Returns a job that is due if it may be ready. Otherwise the job joins the line of its key.
local function ask_turn(q, record)
  local _, key, in_turn = marks(record)
  if not key then return record end
  if in_turn then return signed(record, '=') end
  local line = line_of(q, key)
  local has_room = not q.is_frozen and line.up <= 0 and line.turn < most_of(q, line)
  if has_room and length_of(line) == 0 and line.starts <= now() then
    line.turn = line.turn + 1
    line.up = 1
    return record
  end
  join_line(q, key, record)
end

-- Ends the turn of a job that has ended or is deleted. It was 'held', 'ready' or 'delayed'.
local function leave(q, record, where)
  if not q.keys then return end
  local _, key, in_turn = marks(record)
  if where ~= 'held' then untrack(q, record) end
  if key and (where ~= 'delayed' or in_turn) then
    local line = line_of(q, key)
    line.turn = line.turn - 1
    if where ~= 'held' then line.up = line.up - 1 end
  end
end

-- Ends the turns in state.ended. Acks note their keys there, so that one read serves them and the claim.
local function end_turns()
  load(state, state.ended or {})
  for _, key in ipairs(state.ended or {}) do
    local line = line_of(state, key)
    line.turn = line.turn - 1
  end
  state.ended = nil
end

-- Makes the jobs ready that the earlier changes of this script let run.
local function open_up()
  end_turns()
  local due, later = call_next(state)
  state.called = state.called + due + later
end
`;
