/** Handlers that catch everything, while their worker stops, their drain ends or their time runs out. */

import { describe, expect, test } from "bun:test";
import { seededRandom } from "../../../runtimes/simulated.ts";
import { type HandlerOptions, type Job, PermanentError, queue } from "../../../src/mod.ts";
import { define } from "../../support/draining.ts";
import { inFirstAttempt, SPARE_ATTEMPT } from "../../support/first_attempt.ts";
import { defineWorker, drain } from "../../support/parts.ts";
import { sized } from "../../support/sized.ts";
import { noStrayRejections, World } from "../../support/world.ts";

noStrayRejections();

const SEEDS = Number(process.env.SEEDS ?? sized(14, 140));
const MAILS = ["a", "b", "c", "d"];
const bounces = queue<string>("bounces");

/** A service that takes 10 ms for each part of a request, and gives up when a signal is aborted. */
function service(world: World, sent: string[]) {
  const pause = (signal?: AbortSignal | null) =>
    new Promise<void>((resolve, reject) => {
      signal?.throwIfAborted();
      signal?.addEventListener("abort", () => reject(signal.reason));
      world.platform.setTimer(10, resolve);
    });
  const send = async (mail: string, signal?: AbortSignal | null) => {
    await pause(signal);
    sent.push(mail);
    return mail;
  };
  world.platform.fetch = async (url, init) => {
    await pause(init?.signal);
    // Real streams need the real event loop, which the simulated clock does not wait for.
    const text = () => send(String(url).slice(-1), init?.signal);
    return Object.create({ text });
  };
  return { send, pause };
}

type Send = ReturnType<typeof service>["send"];
const bounced = () => "bounced";

/** Ways to send one mail. */
const WAYS: ((job: Job, mail: string, send: Send) => Promise<string>)[] = [
  (job, mail, send) => send(mail, job.signal),
  async (job, mail) => (await job.fetch(`http://127.0.0.1/${mail}`)).text(),
];

/** Ways to react to an error. */
const REACTIONS: ((job: Job, error: unknown) => unknown)[] = [
  () => {},
  (_, cause) => Promise.reject(new PermanentError("gave up", { cause })),
  () => Promise.reject(new Error("gave up")),
  (job) => job.deadLetter("gave up"),
  (job) => job.retry(),
  (job) => job.enqueue(bounces, "bounced"),
];

/** Runs a generated handler to its end. Its first worker stops, or its first drain ends, after `stopMs`. */
async function run(seed: number, host: "worker" | "drain", stopMs?: number) {
  const random = seededRandom(seed);
  const pick = <T>(list: T[]) => list[Math.floor(random() * list.length)] as T;
  const plan = MAILS.map((mail) => [mail, pick(WAYS)] as const);
  const [react, isParallel] = [REACTIONS[seed % REACTIONS.length], random() < 0.3];
  const world = new World({ roundTripMs: 2 });
  const { platform, broker } = world;
  const sent: string[] = [];
  const { send } = service(world, sent);
  const handler = async (job: Job) => {
    const one = ([mail, way]: (typeof plan)[number]) =>
      way(job, mail, send).catch(async (error) => {
        await react?.(job, error);
        return "bounced";
      });
    if (isParallel) return Promise.all(plan.map(one));
    const results = [];
    for (const part of plan) results.push(await one(part));
    return results;
  };
  const definition = define(handler as never, { ...SPARE_ATTEMPT, keepDone: {} }, { grace: 0 });
  await world.add(1);
  if (stopMs !== undefined) {
    const signal = new AbortController();
    platform.setTimer(stopMs, () => signal.abort());
    if (host === "drain") await platform.run(drain(definition, { broker, platform, signal: signal.signal }));
    else {
      const first = await world.startDefinition(definition);
      await world.until(() => signal.signal.aborted);
      await platform.run(first.stop());
    }
  }
  const worker = await world.startDefinition(definition);
  await world.untilEmpty();
  await platform.run(worker.stop());
  return {
    done: (await world.peek("done")).map(({ result, attempts }) => [result, attempts]),
    bounces: await world.peek("ready", "bounces"),
    // An interrupted job begins again.
    sent: [...new Set(sent)].sort(),
  };
}

test.each(["worker", "drain"] as const)(
  "generated handlers that catch everything end as if their %s had not stopped",
  async (host) => {
    for (let seed = 1; seed <= SEEDS; seed++) {
      const expected = { done: [[JSON.stringify(MAILS), 1]], bounces: [], sent: MAILS };
      expect(await run(seed, host)).toEqual(expected);
      // Nothing in these handlers takes less than 2 ms, and none takes over 100 ms.
      for (let ms = 1; ms < 100; ms += 2)
        expect(await run(seed, host, ms), `seed ${seed}, ${ms} ms`).toEqual(expected);
    }
  },
  600_000,
);

/** Runs a job whose first worker stops after 25 ms. Returns the verdicts. */
async function stopped(handler: (job: Job, world: World) => Promise<unknown>, options: HandlerOptions = {}) {
  const world = new World();
  await world.add(1);
  for (const isLast of [false, true]) {
    const worker = await world.start(
      inFirstAttempt((job: Job) => handler(job, world)),
      { ...SPARE_ATTEMPT, ...options },
      { grace: 0 },
    );
    await (isLast ? world.untilEmpty() : world.platform.pass(25));
    await world.platform.run(worker.stop());
  }
  return world.told("finished").map(({ verdict }) => verdict);
}

describe("after a stop", () => {
  test("a handler that never took its signal is done when it returns", async () => {
    const verdicts = await stopped(async (job, world) => {
      service(world, []);
      await (await job.fetch("http://127.0.0.1/a")).text();
      await world.platform.sleep(500);
    });
    expect(verdicts).toEqual(["ack"]);
  });

  test.each([
    ["hands over the rest of its work", 0, ["a", "b", "c", "d"]],
    ["is interrupted all the same if that has a delay", 1_000, ["a", "b", "a", "b", "c", "d"]],
  ])("a handler that enqueues to its own queue %s", async (_, delayMs, expected) => {
    const sent: string[] = [];
    await stopped(async (job, world) => {
      const left = [...((job.body as string[] | null) ?? MAILS)];
      try {
        while (left.length > 0) {
          await service(world, sent).send(left[0] as string, job.signal);
          left.shift();
        }
      } catch {
        await job.enqueue(queue("work"), left, { delay: delayMs });
      }
    });
    expect(sent).toEqual(expected);
  });

  test.each([
    ["all of them", () => {}, ["a", "b", "a", "b", "c", "d"]],
    [
      "all of them after job.deadLetter",
      (job: Job) => job.id === "c" && job.deadLetter("no"),
      ["a", "b", ...MAILS],
    ],
    ["those that it marked", (job: Job) => job.retry(), MAILS],
  ])("a batch that catches the abort repeats %s", async (_, react, expected) => {
    const world = new World();
    const sent: string[] = [];
    const { send } = service(world, sent);
    for (const id of MAILS) await world.add(1, { id });
    const handler = queue("work").handleBatch(
      async (jobs) => {
        for (const job of jobs) await send(job.id, jobs[0]?.signal).catch(() => react(job));
      },
      { batchSize: 4 },
    );
    for (const isLast of [false, true]) {
      const worker = await world.startDefinition(defineWorker({ queues: [handler], grace: 0 }));
      await (isLast ? world.untilEmpty() : world.until(() => sent.length === 2));
      await world.platform.run(worker.stop());
    }
    expect([sent, await world.peek("dead")]).toEqual([expected, []]);
  });
});

test.each(REACTIONS.map((react, index) => [index, react] as const))(
  "a caught timeout is a failed attempt (reaction %d)",
  async (_, react) => {
    const world = new World();
    const sent: string[] = [];
    const { send } = service(world, sent);
    await world.add(1);
    const handler = async (job: Job) => {
      for (const mail of MAILS)
        if (!sent.includes(mail)) await send(mail, job.signal).catch((error) => react(job, error));
    };
    const worker = await world.start(handler, { timeout: 25, backoff: () => 1 });
    await world.untilEmpty();
    await world.platform.run(worker.stop());
    expect([sent, world.told("finished").map(({ verdict }) => verdict)]).toEqual([MAILS, ["retry", "ack"]]);
  },
);

test.each([
  ["its own signal is done", (job: Job) => job.signal],
  ["the signal of the cancelled one runs again", (_: Job, first: Job) => first.signal],
])("after a cancel in a batch, a job with %s", async (_, signalOf) => {
  const world = new World();
  const sent: string[] = [];
  const { send } = service(world, sent);
  for (const id of ["a", "b"]) await world.add(1, { id });
  const handler = queue("work").handleBatch(
    async (jobs) => {
      const signals = jobs.map((job) => signalOf(job, jobs[0] as Job));
      if (jobs.length === 2) await (await world.engineQueue()).cancel?.("a");
      await Promise.allSettled(jobs.map(({ id }, index) => send(id, signals[index])));
    },
    { batchSize: 2 },
  );
  const worker = await world.startDefinition(defineWorker({ queues: [handler] }));
  await world.untilEmpty();
  await world.platform.run(worker.stop());
  expect(sent).toEqual(["b"]);
});

test("a handler that caught the end of a drain's time is not done", async () => {
  const world = new World();
  const { platform, broker } = world;
  await world.add(1);
  const definition = define(async (job) => {
    const { pause } = service(world, []);
    for (let n = 0; n < 1_000; n++) await pause(job.signal).catch(bounced);
  });
  const report = await platform.run(drain(definition, { broker, platform, budget: { maxTime: 5_000 } }));
  expect(report).toMatchObject({ acked: 0, stopped: "time" });
});
