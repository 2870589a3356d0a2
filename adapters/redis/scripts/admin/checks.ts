import { PING } from "../../delivery/watch.ts";
import { lua } from "../base/lua.ts";

/** For how long Redis remembers a passed check of permissions, and for how many tokens. */
const REMEMBER_CHECK_MS = 24 * 3_600_000;
const MAX_CHECKS = 8;

/** The Lua code that reads the server's settings. */
export const INFO = lua`
-- Returns a section of INFO, or '' if the script may not read it.
local function info(section)
  local text = try('INFO', section)
  return type(text) == 'string' and text or ''
end
`;

/**
 * The Lua code that finds missing permissions, so that they are named at the start. It tries every command in
 * a way that changes no job: on a key of another type, or on one that does not exist.
 *
 * The field `checked` lists the passed checks as ` NAME:TIME`, newest first. A denied command deletes it.
 */
export const PERMISSIONS = lua`
-- Returns the denied commands as a text, and the error reply of a Redis whose memory is full.
-- The queue must exist, or a probe would create its key with another type.
local function try_commands()
  local denied, full = {}, nil
  local function may(command, key, ...)
    local answer = try(command, key, ...)
    local fault = error_in(answer) or ''
    if string.find(fault, '^OOM') then full = answer end
    if not is_denied(fault) then return end
    denied[#denied + 1] = command == 'PUBLISH' and 'PUBLISH to ' .. key or command
  end
  local function may_all(commands, ...)
    for command in string.gmatch(commands, '%u+') do may(command, QUEUE, ...) end
  end
  local none = PREFIX .. 'none'
  may('HSET', QUEUE, 'generation', state.generation)
  may('HINCRBY', QUEUE, 'place', 0)
  may_all('HDEL HGET ZSCORE ZMSCORE RPUSH ZREM', none)
  may_all('HLEN HKEYS LLEN ZCARD LPOP RPOP GET PERSIST INCR DECR')
  may_all('LRANGE ZRANGE ZREMRANGEBYRANK ZREMRANGEBYSCORE ZRANGEBYSCORE ZCOUNT LREM LSET ZADD', 0, 0)
  may('ZRANGEBYLEX', QUEUE, '-', '+')
  may('LINDEX', QUEUE, 0)
  may('SET', QUEUE, '', 'NX')
  may('EXISTS', lease_key(none))
  may('PEXPIRE', PREFIX .. 'request:' .. none, 1)
  may('DEL', PREFIX .. 'part:' .. none)
  may('UNLINK', PREFIX .. 'id:' .. none)
  may('PUBLISH', PREFIX .. 'wake', '${PING}')
  return join(denied, ', '), full
end

-- Does the same, unless the name is '' or its check has passed lately.
local function check_permissions(name)
  if name == '' then return '' end
  local checks = {' ' .. name .. ':' .. whole(now())}
  for check, other, time in string.gmatch(state.checked or '', '( (%x+):(%d+))') do
    if now() - tonumber(time) < ${REMEMBER_CHECK_MS} then
      if other == name then return '' end
      if #checks < ${MAX_CHECKS} then checks[#checks + 1] = check end
    end
  end
  local denied, full = try_commands()
  if denied == '' then try('HSET', QUEUE, 'checked', join(checks, '')) end
  return denied, full
end
`;
