/**
 * Scenarios with paused keys, with the limits of single keys, and with debouncing.
 *
 * @module
 */
import { queue } from "../../../src/mod.ts";
import type { Scenario } from "./scenario.ts";
import { untilIn, untilTrue } from "./waits.ts";

export const KEY_SCENARIOS: readonly Scenario[] = [
  {
    name: "a handler pauses its ordered key after a 429, and the key goes on by itself",
    app: ({ record }) => {
      const posts = queue<number>("tenant-posts");
      let refusedAt: number | undefined;
      const handler = posts.handle(
        async (job) => {
          if (refusedAt !== undefined) return record([job.body, job.attempt, Date.now() >= refusedAt + 300]);
          refusedAt = Date.now();
          await job.pauseKey({ for: "300ms" });
          job.retry({ delay: 0, free: true });
        },
        { maxAttempts: 1, limits: { perKey: { ordered: true } } },
      );
      const jobs = [1, 2, 3].map((body) => ({ body, key: "Müller GmbH" }));
      return { queues: [handler], start: (producer) => producer.enqueueMany(posts, jobs) };
    },
    expected: { recorded: [1, 2, 3].map((body) => [body, 1, true]) },
  },
  {
    name: "a step pauses its run's key after a 429, and its next attempt waits for the pause",
    app: ({ record }) => {
      let refusedAt = 0;
      const syncs = queue("tenant-syncs").workflow(
        (run) =>
          Promise.all([
            run.step("beside", () => new Promise((resolve) => setTimeout(resolve, 100))),
            run.step("call", async ({ attempt, pauseKey }) => {
              if (attempt > 1) return record([attempt, Date.now() >= refusedAt + 500]);
              refusedAt = Date.now();
              await pauseKey({ for: "500ms" });
              throw new Error("429");
            }),
          ]).then(() => "synced"),
        { backoff: () => 0 },
      );
      return {
        queues: [syncs],
        start: (producer) => producer.enqueue(syncs, null, { id: "S-1", key: "ada" }),
      };
    },
    expected: { recorded: [[2, true]], results: { "S-1": "synced" } },
  },
  {
    name: "a key is paused before its first job, others go on, and a resume runs its backlog",
    app: ({ record }) => {
      const calls = queue("tenant-calls");
      let hasOtherRun = false;
      const handler = calls.handle(
        (job) => {
          record(job.key);
          hasOtherRun = true;
        },
        { maxAttempts: 1 },
      );
      return {
        queues: [handler],
        async start(producer) {
          await producer.pauseKey(calls, "ada");
          const backlog = Array.from({ length: 30 }, (_, n) => ({ body: null, key: "ada", id: `call-${n}` }));
          await producer.enqueueMany(calls, backlog);
          await untilIn("delayed", producer, calls, "call-0");
          await producer.enqueue(calls, null, { key: "bob" });
          await untilTrue(() => hasOtherRun);
          record(await producer.pausedKeys(calls));
          await producer.resumeKey(calls, "ada");
        },
      };
    },
    expected: { recorded: ["bob", [{ key: "ada" }], ...Array(30).fill("ada")] },
  },
  {
    name: "one key gets more running jobs than the queue's rule, and another one a rate",
    app: ({ record }) => {
      const exports = queue("tenant-exports");
      const running = { big: 0, other: 0, slow: 0 };
      const peaks = { ...running };
      let enqueuedAt = 0;
      let ended = 0;
      const handler = exports.handle(
        async (job) => {
          const key = job.key as keyof typeof running;
          peaks[key] = Math.max(peaks[key], ++running[key]);
          await (key === "big" ? untilTrue(() => peaks.big >= 4) : new Promise((end) => setTimeout(end, 20)));
          running[key] -= 1;
          // The third job of the slow key comes two intervals after the first.
          if (++ended === 14) record([peaks, Date.now() >= enqueuedAt + 590]);
        },
        { concurrency: 8, limits: { perKey: { running: 1 } } },
      );
      const jobs = Object.entries({ big: 8, other: 3, slow: 3 }).flatMap(([key, count]) =>
        Array(count).fill({ body: null, key }),
      );
      return {
        queues: [handler],
        async start(producer) {
          await producer.limitKey(exports, "big", { running: 4 });
          await producer.limitKey(exports, "slow", { rate: { jobs: 1, per: "300ms" } });
          record((await producer.limitedKeys(exports)).map(({ key }) => key));
          enqueuedAt = Date.now();
          await producer.enqueueMany(exports, jobs);
        },
      };
    },
    expected: {
      recorded: [
        ["big", "slow"],
        [{ big: 4, other: 1, slow: 1 }, true],
      ],
    },
  },
  {
    name: "a run keeps its steps and its signals while its key is paused",
    app: ({ record }) => {
      const imports = queue("tenant-runs").workflow(async (run) => {
        await run.step("first", () => record("began"));
        const value = await run.waitFor("go");
        await run.step("second", () => record(value));
        return "imported";
      });
      return {
        queues: [imports],
        async start(producer) {
          await producer.enqueue(imports, null, { id: "T-1", key: "ada" });
          await untilIn("delayed", producer, imports, "T-1");
          await producer.pauseKey(imports, "ada", { for: "1h" });
          await producer.signal(imports, "T-1", "go", "signalled");
          await untilIn("delayed", producer, imports, "T-1");
          record("paused");
          await producer.resumeKey(imports, "ada");
        },
      };
    },
    expected: { recorded: ["began", "paused", "signalled"], results: { "T-1": "imported" } },
  },
  {
    name: "a debounced job takes over the deadline of the one that it replaces",
    app: ({ record }) => {
      const drafts = queue<string>("debounced-drafts");
      return {
        queues: [drafts.handle((job) => record([job.id, job.body, job.headers]))],
        async start(producer) {
          const options = { id: "draft 7", key: "ada", unique: "latest" } as const;
          // The pause keeps the first job from running. It is claimed once, and then waits.
          await producer.pauseKey(drafts, "ada");
          await producer.enqueue(drafts, "H", { ...options, delay: "50ms", maxDelay: "50ms" });
          for (
            let ms = 50;
            ((await producer.find(drafts, "draft 7"))?.dueAt ?? 0) < Date.now() + 1e6;
            ms *= 1.4
          )
            await new Promise((resolve) => setTimeout(resolve, ms));
          await producer.enqueue(drafts, "Hello", { ...options, delay: "1h", maxDelay: "1h" });
          await producer.resumeKey(drafts, "ada");
        },
      };
    },
    expected: { recorded: [["draft 7", "Hello", {}]] },
  },
];
