/** A gateway silently forgets the connections to Redis, while new ones work. */
import { expect, test } from "bun:test";
import { afterForgetting } from "../../support/forgotten.ts";
import { redisForFile } from "../../support/redis_fixture.ts";

const redis = redisForFile();

for (const runtime of ["bun", "node", "deno"] as const) {
  test.concurrent(`over HTTP on ${runtime}, only the first try is lost`, async () => {
    const { url, token } = redis.gateway;
    const { tries, forgotten } = await afterForgetting(url, { runtime, token });
    expect(forgotten).toBeGreaterThan(1);
    expect(tries).toEqual([2, 1, 1, 1, 1, 1]);
  }, 120_000);
}

test.concurrent("over TCP, only the first try is lost", async () => {
  expect((await afterForgetting(redis.server.url)).tries).toEqual([2, 1, 1, 1, 1, 1]);
}, 120_000);
