// needs: history, redis
/** The runs that 0.4.0 and 0.5.0 have stored on Redis. Their queues lack the field `runs`. */
import { afterAll, expect, test } from "bun:test";
import { join } from "node:path";
import { startRedis } from "../../support/redis_server.ts";
import { load, ROOT, unpack } from "./releases.ts";

const stack = new AsyncDisposableStack();
afterAll(() => stack.disposeAsync());
const server = stack.adopt(await startRedis(), (started) => started.stop());

async function app(root: string, name: string, workflow) {
  const { RedisTcpBroker } = await import(join(root, "adapters/redis/tcp/mod.ts"));
  const { eddy, broker, platform } = stack.use(
    await load(root, new RedisTcpBroker({ url: server.url, onWarning() {} })),
  );
  const runs = eddy.queue(name).workflow(workflow);
  const worker = eddy.defineWorker({ queues: [runs], log() {} });
  const budget = root === ROOT ? { maxWait: 0 } : { maxWaitMs: 0 };
  const drain = () => eddy.drain(worker, { broker, platform, budget });
  return { jobs: new eddy.Producer({ broker, platform }), runs, drain };
}

test("a run keeps its pages in the common hash beside new ones, and 0.4.0 then refuses the queue", async () => {
  const writing = (shown) => async (run) => {
    const parts: string[] = [];
    for (const letter of "abcdef") {
      parts.push(await run.step(letter, () => shown(letter).repeat(90_000)));
      if (letter > "c") await run.waitFor(letter);
    }
    return parts.map((part) => `${part[0]}${part.length}`).join();
  };
  const old = await app(stack.use(unpack("87c04888")).root, "reports", writing(String));
  const { jobs, runs, drain } = await app(
    ROOT,
    "reports",
    writing((letter) => letter.toUpperCase()),
  );
  await old.jobs.enqueue(old.runs, null, { id: "a" });
  await old.drain();
  for (const name of "def") await jobs.signal(runs, "a", name).then(drain);

  await expect(old.drain()).rejects.toThrow("in format 4, but this Eddy only knows format 3; upgrade Eddy");
  expect((await jobs.find(runs, "a"))?.result).toBe("a90000,b90000,c90000,d90000,E90000,F90000");
  await jobs.delete(runs, "a");
  expect(await server.command("KEYS", "eddy:{reports}:records:run*")).toEqual([]);
  expect(String(await server.command("HKEYS", "eddy:{reports}:records"))).not.toMatch(/run:(?!owner)/);
});

test("a clear deletes the tail of a run without an id", async () => {
  const workflow = async (run) => {
    await run.step("read", () => "x".repeat(5_000));
    await run.sleep("rest", "1d");
  };
  const old = await app(stack.use(unpack("8cfdef4d")).root, "long", workflow);
  await old.jobs.enqueue(old.runs, null);
  await old.drain();
  expect(await server.command("KEYS", "eddy:{long}:tail:*")).toHaveLength(1);
  expect(await server.command("HGET", "eddy:{long}:queue", "runs")).toBeNull();

  const { jobs, runs } = await app(ROOT, "long", workflow);
  await jobs.clear(runs, { state: "delayed" });
  expect(await jobs.counts(runs)).toMatchObject({ delayed: 0 });
  expect(await server.command("KEYS", "eddy:{long}:tail:*")).toEqual([]);
});
