/**
 * The broker over HTTP. It is given its library, so that bundlers accept it where that is not installed.
 *
 * @module
 */
import { BaseRedisBroker } from "./broker.ts";
import { RedisConnection } from "./connection.ts";
import { HttpClient, type HttpClientOptions } from "./http_client.ts";
import { type RedisBrokerOptions, resolveRedisOptions } from "./options.ts";

export class HttpBroker extends BaseRedisBroker {
  constructor(Redis: HttpClientOptions["Redis"], options: RedisBrokerOptions) {
    const resolved = resolveRedisOptions(options);
    const { url, token } = resolved;
    const client = (timeoutMs: number, onRequest: () => void): HttpClient =>
      new HttpClient({ Redis, url, token, timeoutMs, onRequest });
    super(new RedisConnection(resolved, { client }));
  }
}
