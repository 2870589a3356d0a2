// needs: redis, nats
/** A complete cancel by key ends the holds of earlier cancels only, whatever their callers' clocks say. */
import { describe, expect, test } from "bun:test";
import { createJobs, queue } from "../../runtimes/app/mod.ts";
import { natsForFile } from "../support/nats_fixture.ts";
import { redisForFile } from "../support/redis_fixture.ts";

const [redis, nats] = [redisForFile(), natsForFile()];
const query = { key: "ada" };

describe.each([
  ["redis", () => redis.connect()],
  ["nats", () => nats.connect()],
])("on %s", (_, connect) => {
  async function hosts(skewMs: number) {
    const ran: string[] = [];
    const mails = queue<string>(`q-${crypto.randomUUID()}`).handle(({ body }) => void ran.push(body));
    const [first, second] = [skewMs, 0].map((aheadMs) =>
      createJobs({
        queues: [mails],
        log() {},
        broker(_, platform) {
          Object.assign(platform, { wallNow: () => Date.now() + aheadMs });
          return connect();
        },
      }),
    );
    const enqueue = (body: string) => second.enqueue(mails, body, query);
    await enqueue("old");
    return {
      first,
      second,
      enqueue,
      drain: () => second.drain({ budget: { maxWait: 0 } }).then(() => ran),
      [Symbol.asyncDispose]: () => Promise.all([first.close(), second.close()]),
    };
  }

  /** Interrupts a cancel before this phase. Returns its cursor. */
  function cutOff(jobs, phase: string): Promise<string> {
    const onProgress = (page) => {
      if (page.cursor?.includes(phase)) throw page;
    };
    return jobs.bulk("cancel", query, { onProgress }).catch(({ cursor }) => cursor);
  }

  describe.each([60_000, -60_000])("if the first caller's clock is off by %d ms", (skewMs) => {
    test("its end does not free the jobs that a later cancel holds", async () => {
      await using app = await hosts(skewMs);
      const earlier = await cutOff(app.first, "release");
      await app.enqueue("late");
      const later = await cutOff(app.second, "search");
      await app.first.bulk("cancel", query, { cursor: earlier });
      expect(await app.drain()).toEqual([]);
      expect(await app.second.bulk("cancel", query, { cursor: later })).toEqual({ changed: 1, refused: [] });
    });

    test("a repeat of its interrupted cancel frees the key", async () => {
      await using app = await hosts(skewMs);
      await cutOff(app.first, "search");
      expect(await app.second.bulk("cancel", query)).toEqual({ changed: 1, refused: [] });
      await app.enqueue("new");
      expect(await app.drain()).toEqual(["new"]);
    });
  });
});
