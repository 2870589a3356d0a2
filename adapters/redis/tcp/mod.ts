/**
 * The Redis broker for `redis://` and `rediss://`, on Bun, Node and Deno. It needs `@redis/client`.
 *
 * Its scripts and keys are those of `eddy/adapters/redis`, so the two can share a queue. It also follows the
 * primary that sentinels name, and that of a cluster. Only on a cluster do the keys differ.
 *
 * @module
 */
import { createClient, createCluster, ErrorReply } from "@redis/client";
import { TcpBroker } from "./broker.ts";
import type { RedisTcpOptions } from "./options.ts";

export type { RedisSource, RedisSources } from "../delivery/sources.ts";
export type { RedisSettings } from "../settings.ts";
export type { RedisTcpOptions, RedisTls } from "./options.ts";

/**
 * Keeps jobs in a Redis that is reached over TCP.
 *
 * @example
 * ```ts
 * const broker = new RedisTcpBroker({ url: "redis://localhost:6379" });
 * ```
 */
export class RedisTcpBroker extends TcpBroker {
  /**
   * Does not connect yet.
   *
   * @throws {TypeError} when an option is unknown or has a wrong value.
   */
  constructor(options: RedisTcpOptions) {
    super({ createClient, createCluster, ErrorReply }, options);
  }
}
