/**
 * All scripts that Eddy sends to Redis. `script.ts` assembles them from the other files.
 *
 * They run in Redis' Lua 5.1 and in gopher-lua, which Upstash appears to use. `tests/support/lua_lint.ts`
 * allows only what means the same in both.
 *
 * @module
 */
export { BUILD_INDEX } from "./build_index.ts";
export { ENQUEUE, STAGE } from "./enqueue.ts";
export { EXCHANGE } from "./exchange.ts";
export { CHANGE_GROUP, LIST_GROUPS } from "./groups.ts";
export { PEEK } from "./inspect.ts";
export { KEY_LIMITS } from "./key_limits.ts";
export { ABANDON, CLEAR, FORGET, PAUSE, REDRIVE } from "./manage.ts";
export { DELIVER } from "./messages.ts";
export { MOVE_IN, MOVE_OUT } from "./moving.ts";
export { OPEN } from "./open.ts";
export { QUEUE_RECORDS } from "./queue_records.ts";
export { SEARCH } from "./search.ts";
export { SIZES } from "./sizes.ts";
export { SURVEY } from "./survey.ts";
export { WATCH_JOB } from "./watched.ts";
