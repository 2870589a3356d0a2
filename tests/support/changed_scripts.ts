/**
 * A Redis broker over HTTP whose scripts a test changes before they run.
 *
 * @module
 */
import { Redis } from "@upstash/redis";
import { BaseRedisBroker } from "../../adapters/redis/broker.ts";
import { RedisConnection } from "../../adapters/redis/connection/connection.ts";
import { KnownScripts } from "../../adapters/redis/http/known_scripts.ts";
import { resolveRedisOptions } from "../../adapters/redis/http/options.ts";
import { HttpClient } from "../../adapters/redis/http/transport.ts";
import type { Broker } from "../../src/broker.ts";
import type { RedisFixture } from "./redis_fixture.ts";

export function withChangedScripts({ gateway }: RedisFixture, change: (script: string) => string): Broker {
  class Client extends HttpClient {
    override run(verb: string, text: string, keys: string[], args: string[]) {
      return super.run(verb, change(text), keys, args);
    }
    override runAll(verb: string, text: string, keys: string[], steps: readonly string[][]) {
      return super.runAll(verb, change(text), keys, steps);
    }
    override command(verb: string, name: string, ...rest: string[]) {
      return super.command(verb, name, ...(name === "EVAL" ? rest.with(0, change(rest[0]!)) : rest));
    }
  }
  const { url, token } = gateway;
  const client = (timeoutMs: number, onRequest: () => void) =>
    new Client({ Redis, url, token, timeoutMs, scripts: new KnownScripts(), onRequest });
  const options = resolveRedisOptions({ url, token, onWarning: () => {} });
  return new (class extends BaseRedisBroker {})(new RedisConnection(options, { client }));
}
