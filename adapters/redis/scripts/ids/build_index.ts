import { exposing, lua } from "../base/lua.ts";
import { script } from "../base/script.ts";
import { LOOKUP, MAX_UNINDEXED, MAX_UNINDEXED_BYTES } from "./id_index.ts";

/** One step indexes this many jobs, or about this many bytes. */
const MAX_JOBS = 400;
const MAX_BYTES = 1_500_000;

const STEPS = lua`
local seen, bytes = 0, 0

-- Returns how many jobs to read next, or 0 if this step has read enough.
local function page_size()
  if bytes >= ${MAX_BYTES} then return 0 end
  return math.min(${MAX_JOBS} - seen, math.max(1, seen, math.floor(${MAX_BYTES} / state.largest)))
end

local function count(record)
  seen = seen + 1
  bytes = bytes + #record
end

-- Indexes the jobs of a sorted set between two ranks.
local function index_range(key, from, to)
  local entries = {}
  local function note(record, score, field)
    add_pair(entries, 0, index_entry(record, score, field))
    count(record)
  end
  if key == WAITING then
    local records, fields = in_line(state, from, to)
    for i, record in ipairs(records) do note(record, nil, fields[i]) end
  else
    local items = call('ZRANGE', key, from, to, 'WITHSCORES')
    for i = 1, #items, 2 do note(items[i], items[i + 1]) end
  end
  in_parts(must, 'ZADD', index_of(key), entries)
end

-- Works from the end, because claims take from the head. A pass that has missed a job is followed by another.
local function index_set(key)
  local size, entries = call('ZCARD', key), call('ZCARD', index_of(key))
  if entries == size then return 0 end
  local progress, done = 'indexed:' .. string.sub(key, #PREFIX + 1), 0
  if entries > size then must({'UNLINK', index_of(key)})
  elseif entries > 0 then done = tonumber(call('HGET', QUEUE, progress)) or 0 end
  while done < size and page_size() > 0 do
    local page = page_size()
    index_range(key, -done - page, -done - 1)
    done = done + page
  end
  -- Deleted jobs shift the others, so the next step reads a few again.
  must({'HSET', QUEUE, progress, done < size and done - math.floor(math.min(done, seen) / 100) or 0})
  return math.max(0, size - done)
end

local function move_list(key)
  local length = call('LLEN', key)
  if length < ${MAX_UNINDEXED / 2} and length * state.largest < ${MAX_UNINDEXED_BYTES} then return 0 end
  while length > 0 and page_size() > 0 do
    local records = call('LRANGE', key, 0, page_size() - 1)
    local last = records[#records]
    change.is_logged = true
    for i, record in ipairs(records) do
      if not level_of(record) then records[i] = record_of(read(record)) end
      count(record)
    end
    to_returned(state, records)
    pop(key, #records, last)
    commit()
    length = length - #records
  end
  return length
end

-- Returns how many jobs are left, and how many it has read.
local function index_more()
  if not indexed_keys[DELAYED] then
    must({'HSET', QUEUE, 'indexed', 1})
    keep_indexes(PREFIX)
  end
  local left = index_set(DELAYED) + index_set(WAITING) + index_set(RETURNED)
  for level = 0, 2 do left = left + move_list(PREFIX .. 'ready:' .. level) end
  return left, seen
end
`;

/** Needs `LOOKUP`. */
export const INDEX_MORE = exposing(["index_more"], STEPS);

/**
 * Indexes some more jobs, as `id_index.ts` describes. Redis keeps the progress, so any caller can continue.
 *
 * Argument: generation. Reply: `ok`, how many jobs are left, and how many were read.
 */
export const BUILD_INDEX = script(
  [LOOKUP, INDEX_MORE],
  lua`
change.brings_jobs = true
prepare()
return {'ok', index_more()}
`,
);
