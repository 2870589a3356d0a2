// needs: history, redis
/** During a deploy, today's workers and those of 2f20e1ae take turns with a job that waits. */
import { expect, test } from "bun:test";
import { join } from "node:path";
import { startRedis } from "../support/redis_server.ts";
import { load, ROOT, unpack } from "./stored/releases.ts";

test("each reads the text that the other has stored", async () => {
  await using stack = new AsyncDisposableStack();
  const { url } = stack.adopt(await startRedis(), (server) => server.stop());
  using release = unpack("2f20e1ae");
  const open = async (root: string) => {
    const { RedisTcpBroker } = await import(join(root, "adapters/redis/tcp/mod.ts"));
    return load(root, new RedisTcpBroker({ url, onWarning: () => {} }));
  };
  await using old = await open(release.root);
  await using today = await open(ROOT);
  const rounds = Array.from({ length: 12 }, (_, n) => n);
  const ran: number[] = [];
  const run = ({ eddy, broker, platform }: typeof today) => {
    const handler = eddy.queue("chats").handle(async (job) => {
      const messages: unknown[] = [];
      for (const n of rounds) {
        await job.step(`ask ${n}`, () => {
          ran.push(n);
          job.write(`${n},`);
          return "x".repeat(500);
        });
        messages.push(await job.waitFor(`message ${n}`));
      }
      return messages;
    });
    return eddy.drain(eddy.defineWorker({ queues: [handler] }), {
      broker,
      platform,
      budget: { maxWaitMs: 0 },
    });
  };
  const chats = today.eddy.queue("chats");
  const producer = new today.eddy.Producer({ broker: today.broker, platform: today.platform });
  const stored = today.broker.queue("chats", { leaseMs: 1_000, requestTimeoutMs: 9_000, dedupeWindowMs: 0 });
  await stored.open();
  await producer.enqueue(chats, null, { id: "chat" });
  for (const n of rounds) {
    const isOld = n % 3 === 0;
    await run(isOld ? old : today);
    if (n > 6) expect((await stored.find!("chat"))?.saved?.includes("\n")).toBe(!isOld);
    await producer.signal(chats, "chat", `message ${n}`, n);
  }
  await run(old);
  expect(await producer.result(chats, "chat")).toEqual(rounds);
  expect(ran).toEqual(rounds);
});
