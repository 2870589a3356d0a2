/**
 * A model of Upstash in front of a real Redis. It runs each script with Upstash's rules:
 *
 * - A quota may refuse any command in a script. Upstash only promises that reads and deletes work.
 * - A script may be stopped before any write. What it has written stays.
 * - As in gopher-lua, a pattern fails after a million repetitions, a plain search fails beyond the text's end,
 *   `unpack` and `table.concat` fail beyond 5,120 values, and `string.lower` changes letters outside ASCII
 *   (here those of Latin-1). `lua_lint.ts` covers the differences that show in the code.
 *
 * @module
 */
import { afterAll, beforeEach } from "bun:test";
import { RedisBroker, type RedisBrokerOptions } from "../../adapters/redis/mod.ts";
import type { RedisFixture } from "./redis_fixture.ts";

export type Refusal =
  /**
   * Begins at the nth write. `once` refuses only that one. `full` refuses all writes but deletes from there
   * on. `command` refuses that command on that key for the rest of the script. `stop` ends the script there.
   */
  | { readonly kind: "once" | "full" | "command" | "stop"; readonly nth: number }
  /** Stops every script after this many commands. */
  | { readonly kind: "long"; readonly commands: number }
  /** Refuses all writes but deletes on a list or a hash that has this many items. */
  | { readonly kind: "size"; readonly key: string; readonly items: number }
  /** The same for any key that has this many bytes, as Redis estimates them from a sample of its items. */
  | { readonly kind: "bytes"; readonly bytes: number };

const TIMED_OUT = "ERR Error running script: execution timed out";

type Command = [name: string, script: string, ...args: string[]];

const RULES = String.raw`
local rule, writes = cjson.decode(table.remove(ARGV)), {count = 0, commands = 0}
local redis, string, table, unpack = (function(redis, string, table, unpack)
  local READS = ' TIME INFO EXISTS GET HGET HMGET HLEN HKEYS LLEN LINDEX LRANGE ZCARD ZCOUNT ZSCORE' ..
    ' ZMSCORE ZRANGE ZRANGEBYSCORE ZRANGEBYLEX MGET HSCAN ZSCAN PTTL '
  local STORE_NOTHING = ' DEL UNLINK HDEL LPOP RPOP LREM LTRIM ZREM ZREMRANGEBYRANK ZREMRANGEBYSCORE PUBLISH '
  local function refusal(command, key)
    writes.commands = writes.commands + 1
    if rule.kind == 'long' and writes.commands > rule.commands then writes.is_stopped = true end
    -- The script can catch this error, but no further command of it reaches Redis.
    if writes.is_stopped then error('stopped', 0) end
    if string.find(READS, ' ' .. command .. ' ', 1, true) then return end
    local stores = not string.find(STORE_NOTHING, ' ' .. command .. ' ', 1, true)
    writes.count = writes.count + 1
    if writes.count == rule.nth then writes.nth = command .. key end
    if rule.kind == 'stop' and writes.count == rule.nth then
      writes.is_stopped = true
      error('stopped', 0)
    elseif stores and key == rule.fullKey then
      return {err = 'ERR max single record size exceeded'}
    elseif rule.kind == 'size' and stores and key == rule.key then
      local items = tonumber(redis.pcall('LLEN', key)) or redis.call('HLEN', key)
      if items >= rule.items then return {err = 'ERR max single record size exceeded'} end
    elseif rule.kind == 'bytes' and stores then
      local bytes = redis.call('MEMORY', 'USAGE', key, 'SAMPLES', 32) or 0
      if bytes >= rule.bytes then return {err = 'ERR max single record size exceeded'} end
    elseif rule.kind == 'once' and writes.count == rule.nth
      or rule.kind == 'full' and stores and writes.count >= rule.nth
      or rule.kind == 'command' and command .. key == writes.nth then
      return {err = 'ERR DB capacity quota exceeded'}
    end
  end
  local limited = {}
  function limited.pcall(...) return refusal(...) or redis.pcall(...) end
  function limited.call(...)
    local answer = limited.pcall(...)
    if type(answer) == 'table' and answer.err then error(answer.err, 0) end
    return answer
  end

  local gopher = {}
  for name, original in pairs(string) do gopher[name] = original end
  for _, name in ipairs({'find', 'match', 'gsub', 'gmatch'}) do
    gopher[name] = function(text, pattern, ...)
      if select(2, ...) == true and (...) > #text + 1 then error('slice bounds out of range') end
      if #text >= 1e6 then
        local first, last = string.find(text, pattern, name ~= 'gsub' and (...) or 1)
        if first and last - first + 1 >= 1e6 then error('pattern/input too complex') end
      end
      return string[name](text, pattern, ...)
    end
  end
  function gopher.lower(text)
    return (string.gsub(string.lower(text), '\195([\128-\158])', function(last)
      return '\195' .. string.char(string.byte(last) + 32)
    end))
  end
  local lists = {insert = table.insert, remove = table.remove, sort = table.sort}
  function lists.concat(list, separator, first, last)
    if 2 * ((last or #list) - (first or 1)) >= 5120 then error('registry overflow') end
    return table.concat(list, separator, first, last)
  end
  return limited, gopher, lists, function(list, first, last)
    if (last or #list) - (first or 1) >= 5120 then error('registry overflow') end
    return unpack(list, first or 1, last or #list)
  end
end)(redis, string, table, unpack)`;

/** Returns a script whose reply is the number of its writes, its error or `''`, and its own reply. */
function underRules(script: string): string {
  return `${RULES}
local is_done, reply = pcall(function() ${script} end)
if writes.is_stopped then return {writes.count, '${TIMED_OUT}'} end
if not is_done then error(reply, 0) end
return {writes.count, reply.err or '', not reply.err and reply}`;
}

export class UpstashModel {
  /** The writes that scripts have tried since the last call of `refuse`. */
  writes = 0;
  /** The digests of the scripts that have written. */
  readonly writers = new Set<string>();
  /** Called when a script is stopped, before its caller gets the error. */
  onStop = () => {};
  /** A key that takes only deletes, whatever else is refused. */
  fullKey: string | undefined;
  #refusal: Refusal | undefined;
  /** Requests take turns, so that each write has one number. */
  #turn: Promise<unknown> = Promise.resolve();
  readonly #cutOff = new Set<string>();
  readonly #redis: RedisFixture;
  /** The digests of the changed scripts, by those of the originals. */
  readonly #digests = new Map<string, string>();
  readonly #http = Bun.serve({ hostname: "127.0.0.1", port: 0, fetch: (request) => this.#respond(request) });

  constructor(redis: RedisFixture) {
    this.#redis = redis;
  }

  get url(): string {
    return this.#http.url.origin;
  }

  /** Refuses all further requests with this token, as if their sender had died. */
  cutOff(token: string): void {
    this.#cutOff.add(`Bearer ${token}`);
  }

  connect(options: Partial<RedisBrokerOptions> = {}): RedisBroker {
    return new RedisBroker({ url: this.url, token: "model", onWarning: () => {}, ...options });
  }

  /** Sets what is refused from now on. */
  refuse(refusal: Refusal | undefined): void {
    this.#refusal = refusal;
    this.writes = 0;
  }

  async stop(): Promise<void> {
    await this.#http.stop(true);
  }

  /** Sends a command to the real Redis. */
  async send(...command: string[]): Promise<{ result?: unknown; error?: string }> {
    const { url, token } = this.#redis.gateway;
    const headers = { authorization: `Bearer ${token}` };
    return Object(
      await (await fetch(url, { method: "POST", headers, body: JSON.stringify(command) })).json(),
    );
  }

  async #respond(request: Request): Promise<Response> {
    if (request.url.includes("/subscribe/")) return new Response(null, { status: 404 });
    const body = (await request.json().catch(() => undefined)) as Command | Command[] | undefined;
    // On a busy machine, a client may give up before its body is read.
    if (body === undefined) return new Response(null, { status: 400 });
    const sender = request.headers.get("authorization") ?? "";
    const inTurn = (command: Command) => {
      const reply = this.#turn.then(() =>
        this.#cutOff.has(sender) ? { error: "WRONGPASS" } : this.#run(command),
      );
      this.#turn = reply.catch(() => {});
      return reply;
    };
    const isPipeline = Array.isArray(body[0]);
    return Response.json(
      await (isPipeline ? Promise.all((body as Command[]).map(inTurn)) : inTurn(body as Command)),
    );
  }

  async #run([verb, script, ...args]: Command): Promise<{ result?: unknown; error?: string }> {
    const name = verb.toLowerCase();
    if (!name.startsWith("eval")) return this.send(name, script, ...args);
    const changed = name === "eval" ? underRules(script) : this.#digests.get(script);
    if (changed === undefined) return { error: "NOSCRIPT No matching script" };
    const digest = name === "eval" ? Bun.SHA1.hash(script, "hex") : script;
    if (name === "eval") this.#digests.set(digest, Bun.SHA1.hash(changed, "hex"));
    const rule = { nth: 0, fullKey: this.fullKey, ...this.#refusal };
    rule.nth -= this.writes;
    const reply = await this.send(name, changed, ...args, JSON.stringify(rule));
    if (reply.error !== undefined) return reply;
    const [writes, error, result] = reply.result as [number, string, unknown];
    this.writes += writes;
    if (writes > 0) this.writers.add(digest);
    if (error === TIMED_OUT) this.onStop();
    return error === "" ? { result } : { error };
  }
}

/** Starts the model for all tests of the calling file. Each test begins with no refusal. */
export function upstashForFile(redis: RedisFixture): UpstashModel {
  const model = new UpstashModel(redis);
  beforeEach(() => model.refuse(undefined));
  afterAll(() => model.stop());
  return model;
}
