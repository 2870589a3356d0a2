/** A batch handler on Cloudflare Queues gets 100 messages at a time, and has the free plan's 50 requests. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { resolve } from "node:path";
import { Workerd } from "../../support/workerd.ts";

/** The number of jobs in each call that has begun. */
const sizes = [];
const service = Bun.serve({
  hostname: "127.0.0.1",
  port: 0,
  fetch({ url }) {
    const size = Number(url.split("/").at(-1));
    if (size > 0) sizes.push(size);
    return new Response("ok");
  },
});

let workerd: Workerd;
beforeAll(async () => {
  workerd = await Workerd.start({
    entry: resolve(import.meta.dir, "queue_batches_worker.ts"),
    bindings: { SERVICE: service.url.origin },
    flags: ["nodejs_compat"],
    rules: { requests: 50, connections: 6, frozenClock: true },
  });
});
afterAll(() => Promise.all([workerd?.stop(), service.stop(true)]));

/** Delivers 100 messages, with Cloudflare's three retries. */
async function deliver(queue, isCold) {
  let ids = Array.from({ length: 100 }, (_, index) => `${index}`);
  let attempts = 0;
  while (ids.length > 0 && attempts < 4) {
    attempts += 1;
    const messages = ids.map((id) => ({ id, timestamp: new Date(), attempts, body: { isCold } }));
    ids = (await workerd.deliver(queue, messages)).retryMessages.map(({ msgId }) => msgId);
  }
  const calls = sizes.splice(0);
  return {
    dead: ids.length,
    started: calls.reduce((sum, size) => sum + size),
    attempts,
    calls: calls.length,
  };
}

describe.each(["one", "four", "eight", "six-to-eight"])("with %s requests in each call", (queue) => {
  test("no job dies or repeats, even if each delivery has a new isolate", async () => {
    expect(await deliver(queue, true)).toMatchObject({ dead: 0, started: 100 });
  });

  test("later deliveries take one call", async () => {
    expect(await deliver(queue, false)).toMatchObject({ dead: 0, started: 100 });
    expect(await deliver(queue, false)).toEqual({ dead: 0, started: 100, attempts: 1, calls: 1 });
  });
});

test("with one request for each job, no job dies or repeats", async () => {
  for (let round = 0; round < 3; round++)
    expect(await deliver("each", false)).toMatchObject({ dead: 0, started: 100 });
});
