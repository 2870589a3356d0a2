/**
 * The Redis broker for `redis://` and `rediss://`, on Bun, Node and Deno. It needs `@redis/client`.
 *
 * Its scripts and keys are those of `eddy/adapters/redis`, so the two can share a queue.
 *
 * @module
 */
import { BaseRedisBroker } from "../broker.ts";
import { Connection } from "../connection.ts";
import { resolveSettings } from "../settings.ts";
import { type RedisTcpOptions, resolveEndpoint } from "./options.ts";
import { TcpTransport } from "./transport.ts";

export type { RedisSettings } from "../settings.ts";
export type { RedisSource, RedisSources } from "../sources.ts";
export type { RedisTcpOptions, RedisTls } from "./options.ts";

/**
 * Keeps jobs in a Redis that is reached over TCP.
 *
 * @example
 * ```ts
 * const broker = new RedisTcpBroker({ url: "redis://localhost:6379" });
 * ```
 */
export class RedisTcpBroker extends BaseRedisBroker {
  /**
   * Does not connect yet.
   *
   * @throws {TypeError} when an option is unknown or has a wrong value.
   * @throws {RangeError} when a number is out of range.
   */
  constructor(options: RedisTcpOptions) {
    const endpoint = resolveEndpoint(options);
    const login = { url: `${endpoint.origin}/${endpoint.database}`, token: endpoint.username };
    super(new Connection({ ...resolveSettings(options), ...login }, new TcpTransport(endpoint)));
  }
}
