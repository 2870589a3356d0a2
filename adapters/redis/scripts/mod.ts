/**
 * All scripts that Eddy sends to Redis. `base/script.ts` assembles them from the other files.
 *
 * They run in Redis' Lua 5.1 and in gopher-lua, which Upstash appears to use. `tests/support/lua_lint.ts`
 * allows only what means the same in both.
 *
 * @module
 */

export { ABANDON, CLEAR, FORGET, PAUSE, REDRIVE } from "./admin/manage.ts";
export { MOVE_IN, MOVE_OUT } from "./admin/move.ts";
export { OPEN } from "./admin/open.ts";
export { PEEK } from "./admin/peek.ts";
export { REFS } from "./admin/refs.ts";
export { SEARCH } from "./admin/search.ts";
export { SIZES } from "./admin/sizes.ts";
export { EXCHANGE } from "./delivery/exchange.ts";
export { SURVEY } from "./delivery/survey.ts";
export { ENQUEUE, STAGE } from "./enqueue/enqueue.ts";
export { BUILD_INDEX } from "./ids/build_index.ts";
export { KEY_LIMITS } from "./limits/key_limits.ts";
export { DELIVER } from "./messages/deliver.ts";
export { CHANGE_GROUP, LIST_GROUPS } from "./messages/groups.ts";
export { WATCH_JOB } from "./messages/watched.ts";
export { QUEUE_RECORDS } from "./storage/queue_records.ts";
