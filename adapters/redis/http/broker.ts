/**
 * The broker over HTTP. It is given its library, so that bundlers accept it where that is not installed.
 *
 * @module
 */
import { STAND_INS, type WithStandIns } from "../../kit/stand_ins.ts";
import { BaseRedisBroker } from "../broker.ts";
import { RedisConnection } from "../connection/connection.ts";
import { KnownScripts } from "./known_scripts.ts";
import { type RedisBrokerOptions, resolveRedisOptions } from "./options.ts";
import { HttpClient, type HttpClientOptions } from "./transport.ts";

export interface RedisStandIns {
  readonly request: NonNullable<HttpClientOptions["request"]>;
  readonly randomId: () => string;
}

export class HttpBroker extends BaseRedisBroker {
  constructor(Redis: HttpClientOptions["Redis"], options: RedisBrokerOptions, tokenVariable?: string) {
    const resolved = resolveRedisOptions(options);
    const { url, token } = resolved;
    const { request, randomId } = (options as WithStandIns<RedisStandIns>)[STAND_INS] ?? {};
    const scripts = new KnownScripts();
    const client = (timeoutMs: number, onRequest: () => void): HttpClient =>
      new HttpClient({ Redis, url, token, tokenVariable, timeoutMs, scripts, onRequest, request });
    super(new RedisConnection(resolved, { client, randomId }));
  }
}
