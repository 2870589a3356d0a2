import { ANY_SIGNAL, ENDED_KNOWN_MS } from "../../../../src/broker.ts";
import { lua } from "../base/lua.ts";

/**
 * The part of the exchange script that settles leases. Each lease is one change.
 *
 * Arguments for a lease: its id, the number of its deliveries if all are acked (otherwise 0), and a count. If
 * all are acked, so many names follow: `ID|KEY` for each job that holds its id, has a key, or both.
 * Otherwise so many verdicts follow.
 *
 * A verdict is the delivery's slot, a letter, and a number or nothing. Its other arguments follow:
 *
 * - `a`: ack.
 * - `k`: ack and keep the finished job. Three arguments: for how many milliseconds, the most jobs to keep,
 *   and the JSON of the result or `''`.
 * - `r` and `f`: retry after so many milliseconds. With `f`, the attempt does not count.
 * - `d`: dead, with the number of attempts if the claim does not count as one. Two arguments: the error and
 *   the job's id.
 * - `g`: release.
 * - `s` and `p`: save only. With `p`, the text is appended.
 *
 * Marks at its end announce more arguments:
 *
 * - `?`: a wait. Its names and children as in `storage/waits.ts`, how many signals the delivery had, and the
 *   names to forget. The children are `=` if they stay.
 * - `#` and a number, without an argument: the job's id stays taken for at least so many milliseconds.
 * - `@` and a number, without an argument: `Commit.seen`.
 * - `=`: the JSON of `Commit.continues`.
 * - `^` and a number, without an argument: the length that the lease's last save returned. See `saves.ts`.
 * - `>`, without an argument: the job of a retry keeps its key's turn.
 * - `!`, without an argument: the text is only saved if the follow-ups can be added.
 * - `~`, without an argument: the follow-ups are too many for one script. See `enqueue/outbox.ts`.
 * - `*` and a number: so many follow-ups. Each has six arguments: its queue, the dedupe window there,
 *   `SIZE|ID` of its group or `''`, the two that `add` takes, and the id of its stand-in or `''`.
 * - `+`: the JSON of the text to save with the job. After `&`, it is appended.
 * - `/`: `Settlement.otherwise`, which is a whole verdict. Its arguments come last.
 *
 * The result has a letter for each verdict, `d` done, `l` lost or `u` unseen, or one capital letter for all.
 * `K` is a `D` for which this call has kept all jobs. After saves, the length of the lease's list follows.
 */
export const SETTLE = lua`
local function read_verdict()
  local text = arg()
  local slot, kind, number = string.match(text, '^(%d+)(%a)(%d*)')
  local verdict = {slot = tonumber(slot), kind = kind, number = tonumber(number), follow_ups = {}}
  if kind == 'd' then verdict.death = {why = arg(), id = arg(), attempts = verdict.number} end
  if kind == 'k' then verdict.keep = {ms = arg(), most = tonumber(arg()), result = arg()} end
  if contains(text, '?') then
    verdict.wait = {names = arg(), children = arg(), seen = tonumber(arg()), forgets = arg()}
  end
  if contains(text, '=') then verdict.continues = string.sub(arg(), 2, -2) end
  verdict.known_length = tonumber(string.match(text, '%^(%d+)') or 0)
  verdict.id_ms = string.match(text, '#(%d+)')
  verdict.seen = string.match(text, '@(%d+)')
  verdict.keeps_turn = contains(text, '>')
  verdict.is_tied = contains(text, '!')
  verdict.is_large = contains(text, '~')
  for i = 1, tonumber(string.match(text, '%*(%d+)') or 0) do
    verdict.follow_ups[i] = {
      queue = arg(), window = arg(), group = arg(), when = arg(), record = arg(), stand_in = arg(),
    }
  end
  if string.sub(text, -1) == '+' then verdict.saved = arg() end
  verdict.otherwise = contains(text, '/') and read_verdict()
  verdict.is_appended = contains(text, '&')
  return verdict
end

-- Stores finished jobs. Each has a record and the keep of its verdict.
local function keep_all(finished)
  local first, order = places(state, #finished), {}
  for i, job in ipairs(finished) do
    local number, at, attempts, suspect, level, rest = read(job.record)
    local record = record_of(number, at, attempts + 1, suspect, level, rest)
    local id = id_of(record)
    local key = PREFIX .. 'done:' .. id
    -- No undo log lists it: the job has succeeded, even if it runs again.
    must({'SET', key, whole(now()) .. '|' .. job.keep.result .. '\n' .. record, 'PX', job.keep.ms})
    on_undo({'UNLINK', key})
    add_pair(order, whole(first + i), id)
  end
  in_parts(must, 'ZADD', DONE, order)
end

-- Returns the job of a retry, or nil if it has joined the line of its key.
local function turn_of_retry(record, delay, keeps_turn)
  local _, key = marks(record)
  if not key then return record end
  local line = line_of(state, key)
  if keeps_turn or state.ordered then
    line.up = line.up + 1
    return delay > 0 and signed(record, '>') or record
  end
  line.turn = line.turn - 1
  return delay > 0 and record or ask_turn(state, record)
end

local function retry(record, delay, is_free, keeps_turn)
  local _, at, attempts, _, level, rest = read(record)
  local later = detach(record_of(places(state, 1), at, is_free and attempts or attempts + 1, '0', level, rest))
  if state.keys then later = turn_of_retry(later, delay, keeps_turn) end
  if not later then return end
  track(state, later, delay == 0)
  if delay == 0 then to_ready(state, level, {later}, true) else zadd(DELAYED, {whole(now() + delay), later}) end
end

-- Returns the signals without those that the wait forgets.
local function signals_after(wait, signals, names)
  local forgets, kept, from = {}, {}, 1
  for name in string.gmatch(wait.forgets, '%S+') do forgets[name] = true end
  for i = 1, math.min(wait.seen, #names) do
    local to = string.find(signals, '\r', from + 1, true) or #signals + 1
    if not forgets[names[i]] then kept[#kept + 1] = string.sub(signals, from, to - 1) end
    from = to
  end
  return join(kept, '') .. string.sub(signals, from)
end

-- Returns the record of a job that begins a wait, and its delay: none if a signal came while it ran.
local function begin_wait(record, delay, wait)
  local signals = split_waits(record).signals
  local names, children = signal_names(signals), wait.children ~= '=' and wait.children
  for i = wait.seen + 1, #names do
    if is_listed(wait.names, names[i], '${ANY_SIGNAL}') then delay = 0 end
  end
  -- The worker expects the job to wait, so it may not claim again by itself.
  if delay == 0 then state.news = true end
  if children and children ~= '' then mark_related(state) end
  if wait.forgets ~= '' then signals = signals_after(wait, signals, names) end
  record = with_waits(record, {names = delay > 0 and wait.names or '', children = children, signals = signals})
  measure(state, #record)
  return record, delay
end

-- Returns the record of an acked job without its signals, and remembers that it had some.
local function end_waits(record)
  if not (contains(record, '\r') and level_of(record)) then return record end
  if split_waits(record).signals ~= '' then
    local key = PREFIX .. 'ended:' .. id_of(record)
    -- An ack must work in a full database.
    on_stored(function() insist({'SET', key, '', 'PX', ${ENDED_KNOWN_MS}}) end)
  end
  return with_waits(record, {children = '', signals = ''})
end

-- Carries out a verdict. It only adds to the lists finished and follow_ups, which are stored together.
local function carry_out(record, verdict, finished, follow_ups)
  local obstacle = why_unreachable(verdict.follow_ups)
  local death = verdict.death or {why = obstacle}
  if obstacle then
    change.obstacles = change.obstacles or {}
    table.insert(change.obstacles, {id_of(record) or '', obstacle})
  end
  if obstacle and not verdict.death then
    tell_family(state, record, 'buried')
  else
    if obstacle then death.why = string.sub(death.why, 1, -2) .. '. ' .. string.sub(obstacle, 2) end
    route_follow_ups(record, verdict, follow_ups)
  end
  if not death.why and verdict.kind == 'g' then
    state.news = true
    return put_back({record}, false)
  end
  if not death.why and (verdict.kind == 'r' or verdict.kind == 'f') then
    local delay = verdict.number
    if verdict.wait or verdict.saved and verdict.kind == 'f' then mark_runs(state) end
    if verdict.wait then record, delay = begin_wait(record, delay, verdict.wait) end
    return retry(record, delay, verdict.kind == 'f', verdict.keeps_turn)
  end
  leave(state, record, 'held')
  if death.why then
    note_member(record, 'dead')
    return bury(record, death.id, death.why, death.attempts, verdict.id_ms)
  end
  end_id(verdict.id_ms, held_id(record))
  if verdict.keep or contains(record, '\r') then
    -- With NewJob.unique, the next job may be waiting already. Lookups would show this result in its place.
    local id = state.keys == '2' and marks(record)
    if id and not is_unheld(state, id) then return forget_done(state, {id}) end
    if not state.kept then insist({'HSET', QUEUE, 'kept', '1'}) end
    state.kept = '1'
  end
  record = end_waits(record)
  if verdict.keep then finished[#finished + 1] = {record = record, keep = verdict.keep} end
end

-- Removes settled jobs from a lease. It stays while a cancelled job has no verdict.
local function free_slots(id, slots, open)
  local left = open - #slots
  state.freed = state.freed + #slots
  if left == 0 and not contains(state.cancelled or '', ' ' .. id .. '|') then return end_lease(id, '') end
  for _, slot in ipairs(slots) do on_commit({'LSET', lease_key(id), slot, SETTLED}) end
  on_commit({'LSET', lease_key(id), 0, whole(left)})
end

-- Settles a current lease job by job. It has open unsettled jobs, and begins with these records.
local function settle_each(id, open, records, verdicts)
  local key = lease_key(id)
  if #verdicts >= open and not records[1] then records = call('LRANGE', key, 1, -1) end
  local letters, slots, finished, follow_ups, has_stopped = '', {}, {}, {}, false
  local is_behind, length = false, nil
  if state.keys then load(state, keys_of(records)) end
  for _, verdict in ipairs(verdicts) do
    local slot = verdict.slot
    local record = slot > 0 and (records[slot] or call('LINDEX', key, slot))
    local is_save = verdict.kind == 's' or verdict.kind == 'p'
    local is_held = record and record ~= SETTLED
    if is_held and verdict.continues and not (is_save and state.appends and verdict.known_length > 0) then
      is_behind = is_behind or lacks_save(id, record, verdict)
    end
    if is_held and is_behind then record = nil end
    -- A save whose follow-ups can never be added makes a dead letter. It is lost, so that the handler stops.
    local is_fatal = is_save and record ~= SETTLED and why_unreachable(verdict.follow_ups)
    local has_unseen = verdict.seen and record and contains(record, '\r') and
      #signal_names(split_waits(record).signals) > tonumber(verdict.seen)
    local letter = record and not is_fatal and (has_unseen and 'u' or 'd') or 'l'
    if has_unseen and not is_save then record = nil end
    if state.watched and record then report(record, contains('akd', verdict.kind)) end
    if record == SETTLED then
      has_stopped = not is_save and stopped(id, slot) or has_stopped
    elseif record and is_save and not is_fatal then
      local changed, grown = save_text(id, record, verdict)
      records[slot] = changed
      length = grown or length
      is_behind = not changed
      if changed then route_follow_ups(record, verdict, follow_ups) else letter = 'l' end
    elseif record then
      records[slot] = SETTLED
      slots[#slots + 1] = slot
      carry_out(with_last_text(id, record, verdict), verdict, finished, follow_ups)
    end
    letters = letters .. letter
  end
  if #slots > 0 or has_stopped then free_slots(id, slots, open) end
  if #finished > 0 then keep_all(finished) end
  add_follow_ups(follow_ups)
  commit()
  local surplus = #finished > 0 and call('ZCARD', DONE) - finished[#finished].keep.most or 0
  if surplus > 0 then drop_done(surplus) end
  if is_behind then
    take_back(id, false)
    state.news = true
    commit()
  end
  return #finished == #verdicts and 'K' or letters .. (length and whole(length) or '')
end

-- Acks all jobs of a lease without reading them.
local function ack_all(id, size, names)
  for _, record in ipairs(state.watched and call('LRANGE', lease_key(id), 1, -1) or {}) do report(record, true) end
  for _, name in ipairs(names) do
    local bar = contains(name, '|')
    local key = bar < #name and string.sub(name, bar + 1) or nil
    if key then
      state.ended = state.ended or {}
      table.insert(state.ended, key)
    end
    if bar > 1 then end_id(nil, string.sub(name, 1, bar - 1), key) end
  end
  state.freed = state.freed + size
  end_lease(id, '')
  commit()
  return 'D'
end

-- Returns the results of verdicts whose lease has ended.
local function remembered(id, verdicts)
  local outcome, letters = call('GET', lease_key(id)), ''
  for _, verdict in ipairs(verdicts) do
    local is_lost = outcome == '*' or string.sub(outcome, verdict.slot, verdict.slot) == '1'
    letters = letters .. (is_lost and 'l' or 'd')
  end
  return letters
end

-- Settles the next lease of the request. While a key is full, if_full is settle_or_set_aside.
local function settle(if_full)
  local id, all, count = arg(), tonumber(arg()), tonumber(arg())
  local names, verdicts = {}, {}
  for i = 1, count do
    if all > 0 then names[i] = arg() else verdicts[i] = read_verdict() end
  end
  -- If the verdicts are for the first jobs, their records come with the lease's counter.
  local records = try('LRANGE', lease_key(id), 0, all == 0 and verdicts[count].slot <= count and count or 0)
  local open = table.remove(records, 1)
  if not (open or records.err) then return 'L' end
  if all > 0 and open == whole(all) then return ack_all(id, all, names) end
  for slot = 1, all do verdicts[slot] = {slot = slot, kind = 'a', follow_ups = {}} end
  -- An ended lease is no list.
  if records.err then return remembered(id, verdicts) end
  return if_full and if_full(id, verdicts) or settle_each(id, tonumber(open), records, verdicts)
end
`;
