/**
 * `eddy/adapters/redis` on Cloudflare Workers, which the export condition `workerd` selects.
 *
 * @module
 */
import { RedisBroker as Adapter } from "../../../../adapters/redis/mod.ts";
import { withRehearsal } from "./imported_adapters.ts";
import { rehearsedRedis } from "./redis_replies.ts";

export * from "../../../../adapters/redis/mod.ts";

export const RedisBroker: typeof Adapter = withRehearsal(
  Adapter,
  (stage) => new Adapter(rehearsedRedis(stage)),
);
