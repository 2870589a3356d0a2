/**
 * Simulates passing time for a Redis under test: every deadline, due time and expiry is moved back. So tests
 * of leases and delays need no waiting, and a slow machine cannot make a lease expire.
 *
 * @module
 */
import type { RedisServer } from "./redis_server.ts";

/** Defines a function that moves the times in a key back. */
const SET_BACK = `
local ms = tonumber(ARGV[1])
local function set_back(key)
  if string.find(key, '}:leases$') or string.find(key, '}:delayed$') or string.find(key, '}:paces$')
    or string.find(key, '}:urgent$')
    or string.find(key, ':records:due$') then
    for _, member in ipairs(redis.call('ZRANGE', key, 0, -1)) do redis.call('ZINCRBY', key, -ms, member) end
  elseif string.find(key, ':queue$') then
    local paused, recent = unpack(redis.call('HMGET', key, 'paused', 'recent'))
    if paused and paused ~= '1' then redis.call('HSET', key, 'paused', math.max(2, paused - ms)) end
    local due, version = string.match(redis.call('HGET', key, 'records') or '', '^(%d+)(.*)')
    if due then redis.call('HSET', key, 'records', string.format('%.0f', due - ms) .. version) end
    if recent then
      recent = string.gsub(recent, '%d+:', function(ends) return string.format('%.0f:', string.sub(ends, 1, -2) - ms) end)
      redis.call('HSET', key, 'recent', recent)
    end
  end
end`;

const PASS = `${SET_BACK}
for _, key in ipairs(redis.call('KEYS', '*')) do
  set_back(key)
  local left = redis.call('PTTL', key)
  if left >= 0 and left <= ms then
    redis.call('DEL', key)
  elseif left > ms then
    redis.call('PEXPIRE', key, left - ms)
  end
end`;

/** Lets `ms` milliseconds pass for all queues on this server. */
export async function passRedisTime(server: Pick<RedisServer, "command">, ms: number): Promise<void> {
  await server.command("EVAL", PASS, "0", String(Math.ceil(ms)));
}
