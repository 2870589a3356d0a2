/**
 * Measures if a redrive or a delete by key grows in proportion to its jobs.
 *
 * @module
 */
import { createJobs, PermanentError, queue } from "../../runtimes/app/mod.ts";
import { STORES, type Store } from "../../tests/support/workflow_stores.ts";
import { atMost, type Bench, type Context } from "../support/bench.ts";
import { median, written } from "../support/figures.ts";

const BROKERS = { SQLite: "sqlite", Redis: "redis", Postgres: "postgres", NATS: "nats" } as const;

type Action = "redrive" | "delete";

/** Returns the milliseconds of an action on `count` dead letters, which alternate with as many others. */
async function timeOf(store: Store, action: Action, count: number): Promise<number> {
  const work = queue<number>(`q${crypto.randomUUID()}`).handle(
    () => Promise.reject(new PermanentError("Refused")),
    { concurrency: 200 },
  );
  const jobs = createJobs({ broker: () => store.connect(), queues: [work], log() {} });
  await using _ = { [Symbol.asyncDispose]: () => jobs.close() };
  for (let buried = 0; buried < 2 * count;) {
    const length = Math.min(200, 2 * count - buried);
    await jobs.enqueueMany(
      work,
      Array.from({ length }, (_, n) => ({ body: n, key: n % 2 === 0 ? "ada" : `other-${n}` })),
    );
    buried += length;
    while ((await jobs.counts(work)).failed < buried) await jobs.drain({ budget: { maxWait: 0 } });
  }
  const from = performance.now();
  const { changed } = await jobs.bulk(action, { key: "ada" });
  if (changed !== count) throw new Error(`Expected ${count} changed jobs, got ${changed}`);
  return performance.now() - from;
}

async function compare(context: Context, name: string, store: Store, action: Action): Promise<void> {
  const count = context.pick(1_000, 200, 5);
  const times: [number[], number[]] = [[], []];
  for (let round = 0; round < context.rounds; round += 1) {
    context.progress(`${name}: ${action}`);
    times[0].push(await timeOf(store, action, count));
    times[1].push(await timeOf(store, action, 10 * count));
  }
  const [few = 0, value = 0] = times.map(median);
  context.row({
    case: `${name}, ${action} ${written(10 * count)} jobs`,
    value,
    unit: "ms",
    against: `${written(count)} jobs`,
    ratio: value / few,
    bar: atMost(value / few, 20, " ×"),
  });
}

export const deadLetters: Bench = {
  name: "dead",
  title: "time of a redrive and a delete by key, with few and with ten times as many dead letters",
  async run(context) {
    for (const [name, kind] of Object.entries(BROKERS)) {
      const store = await (STORES[kind] as () => Promise<Store>)();
      await using _ = { [Symbol.asyncDispose]: () => store.stop() };
      for (const action of ["redrive", "delete"] as const) await compare(context, name, store, action);
    }
    context.note(
      "Half of a queue's dead letters have the key. They are spread among those of 100 other keys.",
    );
  },
};
