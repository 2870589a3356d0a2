// needs: redis, history
import { expect } from "bun:test";
import type * as Adapter from "../../../adapters/redis/mod.ts";
import { startRedisOverHttp } from "../../support/gateway.ts";
import { testOnServer } from "./on_server.ts";

testOnServer(
  "redis",
  startRedisOverHttp,
  ({ RedisBroker }: typeof Adapter, { gateway }) =>
    new RedisBroker({ url: gateway.url, token: gateway.token, onWarning: () => {} }),
  async ({ server }, stored) => {
    if ("run-medium" in stored)
      expect(await server.command("HGET", "eddy:{run-medium}:queue", "format")).toBe("4");
  },
);
