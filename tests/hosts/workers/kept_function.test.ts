/** Tests that an object on the free plan keeps a run's function between its wakes. */
import { expect, test } from "bun:test";
import { resolve } from "node:path";
import { until } from "../../support/until.ts";
import { Workerd } from "../../support/workerd.ts";

test("a run with 40 messages is not replayed for each, and its steps stay within each event's requests", async () => {
  await using stack = new AsyncDisposableStack();
  const paths: string[] = [];
  const api = Bun.serve({
    hostname: "127.0.0.1",
    port: 0,
    fetch({ url }) {
      paths.push(new URL(url).pathname);
      return new Response(null, { status: 204 });
    },
  });
  stack.defer(() => api.stop(true));
  const workerd = await Workerd.start({
    entry: resolve(import.meta.dir, "kept_function_worker.ts"),
    objects: { EDDY_QUEUE: "EddyQueue" },
    rules: { requests: 50, connections: 6, depth: 16, frozenClock: true },
    bindings: { API: api.url.origin },
  });
  stack.defer(() => workerd.stop());
  const post = (body: object) => workerd.json("/", { method: "POST", body: JSON.stringify(body) });
  const rounds = 40;
  let expected = 0;
  for (let round = 0; round < rounds; round++) {
    // More than one event may make.
    const calls = round === 30 ? 120 : 5;
    expected += calls;
    await post({ rounds, calls });
    await until(`round ${round} has made its calls`, () => paths.length >= expected);
    await Bun.sleep(50);
  }
  expect(await post({})).toBeLessThan(20);
  expect([paths.length, new Set(paths).size]).toEqual([expected, expected]);
  expect(paths.filter((path) => !path.startsWith("/north/"))).toEqual([]);
  expect((await workerd.records()).filter(({ refused }) => refused > 0)).toEqual([]);
}, 120_000);
