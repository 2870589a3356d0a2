/**
 * Counts the work of scripts in a real Redis, so that tests can bound it without a clock.
 *
 * The weights follow gopher-lua 1.1.2, where a unit takes about a microsecond on a core of 2 GHz. That Lua
 * compiles a pattern in each call and is slow to run it, but copies and searches plain text quickly.
 *
 * @module
 */
import * as SCRIPTS from "../../adapters/redis/scripts/mod.ts";
import type { Broker } from "../../src/broker.ts";
import { withChangedScripts } from "./changed_scripts.ts";
import type { RedisFixture } from "./redis_fixture.ts";

const COUNTING = String.raw`
local work, real = {units = 0, bytes = 0}, redis
local redis, string = (function(string)
  local function add(units) work.units = work.units + units end
  local commands, library = {}, {}
  for _, name in ipairs({'call', 'pcall'}) do
    commands[name] = function(...)
      local answer, bytes = real[name](...), 0
      local items = type(answer) == 'table' and answer or {answer}
      for _, item in ipairs(items) do bytes = bytes + (type(item) == 'string' and #item or 0) end
      add(6 + select('#', ...) + #items + bytes / 2000)
      work.bytes = math.max(work.bytes, bytes)
      return answer
    end
  end
  for name, original in pairs(string) do
    local has_pattern, scans = name == 'find' or name == 'match', name == 'gsub' or name == 'gmatch'
    library[name] = function(text, ...)
      local pattern, from, is_plain = ...
      add(1)
      if scans or has_pattern and not is_plain then
        from = has_pattern and from or 1
        local is_anchored, _, last = string.byte(pattern) == 94, string.find(text, pattern, from)
        last = is_anchored and (last or from) or has_pattern and last or #text
        add(2 + (#pattern + last - from) / 6)
      end
      return original(text, ...)
    end
  end
  -- gopher-lua replaces all bytes that are not UTF-8. This replaces those that never are.
  function library.lower(text)
    add(1 + #text / 100)
    return (string.gsub(string.lower(text), '[\192\193\245-\255]', '\239\191\189'))
  end
  return commands, library
end)(string)`;

/** Returns a broker whose scripts note their work. */
export function countingWork(redis: RedisFixture): Broker {
  const names = new Map(Object.entries(SCRIPTS).map(([name, text]) => [text, name]));
  return withChangedScripts(
    redis,
    (script) => `${COUNTING}
local reply = (function() ${script} end)()
work.script = '${names.get(script)}'
real.call('RPUSH', 'work', cjson.encode(work))
return reply`,
  );
}

export interface ScriptWork {
  readonly script: string;
  readonly units: number;
  /** The size of the largest answer to one of its commands. */
  readonly bytes: number;
}

/** Returns the work of each script that has run since the last call. */
export async function takeWork({ server }: RedisFixture): Promise<ScriptWork[]> {
  const notes = (await server.command("LPOP", "work", "1000000")) as string[] | null;
  return (notes ?? []).map((text) => JSON.parse(text));
}
