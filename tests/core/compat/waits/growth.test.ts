/** What a job's waits upload, and where an endless loop ends. */
import { describe, expect, test } from "bun:test";
import { wrapQueue } from "../../../../adapters/kit/wrap_queue.ts";
import { MemoryBroker } from "../../../../adapters/memory.ts";
import { SimulatedPlatform } from "../../../../runtimes/simulated.ts";
import type { Broker, Capability, Job } from "../../../../src/mod.ts";
import { defineWorker, drain, Producer, startWorker } from "../../../support/parts.ts";
import { sized } from "../../../support/sized.ts";
import { children, flow, HOSTS, parents } from "./flow.ts";

type Round = (job: Job, n: number, signal: () => Promise<unknown>) => Promise<unknown>;

/** Each round returns its number. */
const ROUNDS: Record<string, Round> = {
  async signals(job, n, signal) {
    await signal();
    return job.waitFor(`message ${n}`);
  },
  sleeps: (job, n) => job.sleep(`nap ${n}`, "1s").then(() => n),
  children: (job, n) => job.invoke(`child ${n}`, children, n),
  async "steps with text, and sleeps"(job, n) {
    await job.step(`answer ${n}`, () => job.write("Some words. ".repeat(20)));
    return job.sleep(`nap ${n}`, "1s").then(() => n);
  },
};

/** Runs a job of so many rounds. Returns the characters of all settlements, and of the longest saved text. */
async function run(host: (typeof HOSTS)[number], round: Round, count: number, lacks?: Capability) {
  const platform = new SimulatedPlatform();
  const engine = new MemoryBroker({ now: () => platform.now(), wallNow: () => platform.wallNow() });
  const producer = new Producer({ broker: engine, platform });
  const sizes = { uploaded: 0, longest: 0, appended: 0 };
  const broker: Broker = {
    name: engine.name,
    capabilities: engine.capabilities.difference(new Set([lacks])),
    requests: 0,
    close: async () => {},
    queue: (name, settings) =>
      wrapQueue(engine.queue(name, settings), (queue) => ({
        exchange(request) {
          for (const { delivery, verdict } of request.settle) {
            sizes.uploaded += JSON.stringify(verdict).length;
            sizes.longest = Math.max(sizes.longest, delivery.saved?.length ?? 0);
            if (verdict.kind !== "save" && verdict.isAppended) sizes.appended += 1;
          }
          return queue.exchange(request);
        },
      })),
  };
  const signalled = new Set<number>();
  const handler = async (job: Job) => {
    const results: unknown[] = [];
    for (let n = 0; n < count; n += 1) {
      const signal = async () => {
        if (!signalled.has(n))
          platform.setTimer(500, () => void producer.signal(parents, "p", `message ${n}`, n));
        signalled.add(n);
      };
      results.push(await round(job, n, signal));
    }
    return results;
  };
  const queues = [parents.handle(handler, { keepDone: {} }), children.handle((job) => job.body)];
  const worker = defineWorker({ queues });
  const work = async () => {
    await producer.enqueue(parents, null, { id: "p" });
    const running = host === "worker" ? await startWorker(worker, { broker, platform }) : undefined;
    while ((await producer.find(parents, "p"))?.state.match(/ready|held|delayed/))
      await Promise.all([platform.sleep(1_000), running ?? drain(worker, { broker, platform })]);
    await running?.stop();
    return producer.result(parents, "p");
  };
  expect(await platform.run(work(), Infinity)).toEqual(Array.from({ length: count }, (_, n) => n));
  return sizes;
}

describe.each(sized(["worker"], [...HOSTS]))(
  "in a %s, ten times the waits upload about ten times the bytes",
  (host) => {
    test.each(Object.entries(ROUNDS))("%s", async (_, round) => {
      const [few, many] = [await run(host, round, 15), await run(host, round, 150)];
      expect(many.uploaded / few.uploaded).toBeLessThan(12);
    });
  },
);

test("a broker without verdictAppend gets whole texts, and appended ones are at most twice as long", async () => {
  const sleeps = ROUNDS.sleeps as Round;
  const [whole, appended] = [await run("cron", sleeps, 60, "verdictAppend"), await run("cron", sleeps, 60)];
  expect(whole.appended).toBe(0);
  expect(appended.appended).toBeGreaterThan(30);
  expect(appended.longest).toBeLessThanOrEqual(2 * whole.longest);
});

describe("an endless loop", () => {
  const errorOf = async (handler: (job: Job) => unknown) => {
    const { after } = await flow("worker", handler);
    const job = await after();
    expect(job?.state).toBe("dead");
    return job?.failure?.message;
  };

  test("of steps and sleeps has the room of their names, and is told to go on in a new job", async () => {
    const name = "n".repeat(600);
    const error = await errorOf(async (job) => {
      for (let n = 0; ; n += 1) {
        await job.step(`${name} step ${n}`, () => {});
        await job.sleep(`nap ${n}`, 0);
      }
    });
    expect(error).toMatch(/too many steps.* its 1\d{3} steps and waits .* go on in a new job/);
  });

  test("whose small results add up gets that advice too", async () => {
    const error = await errorOf(async (job) => {
      for (let n = 0; ; n += 1) await job.step(`step ${n}`, () => "r".repeat(998));
    });
    expect(error).toMatch(/after 250 steps it would have 251000 characters saved.* go on in a new job/);
  });
});
