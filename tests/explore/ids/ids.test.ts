// needs: redis, postgres, nats
/** Generated programs reuse ids. `find` and `result` answer for the newest job, and a cancel ends all. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { NatsBroker } from "../../../adapters/nats/mod.ts";
import { createJobs, PermanentError, queue } from "../../../runtimes/app/mod.ts";
import { startNats } from "../../support/nats_server.ts";
import { sized } from "../../support/sized.ts";
import { until } from "../../support/until.ts";
import { STORES, type Store } from "../../support/workflow_stores.ts";
import { type Ending, generate } from "./program.ts";

const SEEDS = sized(
  { memory: 20, sqlite: 10 },
  { memory: 200, sqlite: 100, redis: 30, postgres: 30, nats: 10 },
);

async function natsWithIds(): Promise<Store> {
  const server = await startNats();
  return { connect: () => new NatsBroker({ url: server.url }), stop: () => server.stop() };
}

const numberIn = (error) => Number(error.failure?.message.split(" ").at(-1));

async function play(seed: number, store: Store): Promise<void> {
  /** Each ends the running handler of the job with this body. */
  const running = new Map<number, (ending: Ending) => void>();
  const work = queue<number>(`work-${seed}`, { dedupeWindow: 0 }).handle(
    async ({ body, signal }) => {
      const { promise, resolve } = Promise.withResolvers<Ending>();
      running.set(body, resolve);
      signal.addEventListener("abort", () => resolve("done"));
      const ending = await promise;
      running.delete(body);
      if (ending === "done") return body;
      throw ending === "dead" ? new PermanentError(`${body}`) : new Error("Try again");
    },
    { concurrency: 30, maxAttempts: 30, backoff: () => 3_600_000, keepDone: {}, lease: "6s" },
  );
  const jobs = createJobs({ queues: [work], broker: () => store.connect(), log() {} });
  await jobs.start();
  try {
    for (const [at, step] of generate(seed).entries()) {
      const { id, left } = step;
      const where = `seed ${seed}, step ${at}: ${JSON.stringify(step)}`;
      const count = (state: string) => left.filter((job) => job.state === state).length;
      const wanted = [count("held"), count("held"), count("delayed"), count("dead")].join();
      const settle = () =>
        until(where, async () => {
          const counts = await jobs.counts(work);
          return [running.size, counts.running, counts.delayed, counts.failed].join() === wanted;
        });

      if (step.call === "enqueue")
        await jobs.enqueue(work, step.n, { id, unique: step.unique, delay: step.delay });
      else if (step.call === "end") running.get(step.n)(step.ending);
      else await jobs[step.call](work, id);
      // A cancel has taken effect when it returns.
      if (step.call !== "cancel") await settle();

      const own = left.filter((job) => job.id === id);
      const newest = own.at(-1);
      const found = await jobs.find(work, id);
      if (step.call === "cancel") expect(["held", "delayed"], where).not.toContain(found?.state);
      // Jobs that overlap can reach one state in any order, and a broker shows only one of them.
      if (id === "b" || new Set(own.map(({ state }) => state)).size === own.length) {
        expect([found?.state, found?.body], where).toEqual([newest?.state, newest && `${newest.n}`]);
        if (newest?.state === "done" || newest?.state === "dead")
          expect(await jobs.result(work, id).catch(numberIn), where).toBe(newest.n);
      }
      await settle();
      // Brokers tell the jobs apart by the millisecond of their enqueue.
      await Bun.sleep(2);
    }
  } finally {
    for (const end of running.values()) end("done");
    await jobs.close();
  }
}

describe.each(Object.entries(SEEDS))("%s", (name, seeds) => {
  let store: Store;
  beforeAll(async () => {
    store = await (name === "nats" ? natsWithIds() : STORES[name]());
  });
  afterAll(() => store.stop());

  test.each(Array.from({ length: seeds }, (_, index) => index + 1))("seed %d", (seed) => play(seed, store));
});
