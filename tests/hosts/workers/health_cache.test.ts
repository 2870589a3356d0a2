/** Tests how long an isolate reuses the response of `/health`. */
import { expect, test } from "bun:test";
import { HealthCache } from "../../../runtimes/cloudflare/health_cache.ts";
import { World } from "../../support/world.ts";

function setUp(status: number) {
  const { platform } = new World();
  const cache = new HealthCache();
  const sleep = (ms: number) => new Promise<void>((resolve) => platform.setTimer(ms, resolve));
  let probes = 0;
  const probe = async () => {
    probes += 1;
    await sleep(100);
    return Response.json({ probes }, { status });
  };
  const ask = async (afterMs = 0) => {
    await sleep(afterMs);
    const response = await cache.respond(platform, probe);
    return [response.status, await response.json()];
  };
  return { platform, cache, ask };
}

test.each([
  [200, 60_000],
  [503, 2_000],
])("a response with status %d is reused for %d ms", async (status, keptMs) => {
  const { platform, ask } = setUp(status);
  await platform.run(ask());
  expect(await platform.run(ask(keptMs - 10))).toEqual([status, { probes: 1 }]);
  expect(await platform.run(ask(20))).toEqual([status, { probes: 2 }]);
});

test("callers at the same time share one probe", async () => {
  const { platform, ask } = setUp(200);
  expect(await platform.run(Promise.all([0, 0, 50].map((ms) => ask(ms))))).toEqual(
    Array(3).fill([200, { probes: 1 }]),
  );
});

test("a probe that never ends does not block later callers", async () => {
  const { platform, cache, ask } = setUp(200);
  void cache.respond(platform, () => new Promise(() => {}));
  expect(await platform.run(ask())).toEqual([200, { probes: 1 }]);
});
