// needs: redis, postgres, nats, rabbitmq, slow
/** Each broker takes the largest values and the longest delay that the manual states. */
import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { NatsBroker } from "../../adapters/nats/mod.ts";
import { createJobs, jobFor, PermanentError, queue } from "../../runtimes/app/mod.ts";
import { startRedisOverHttp } from "../support/gateway.ts";
import { startNats } from "../support/nats_server.ts";
import { startRabbitMq } from "../support/rabbitmq_server.ts";
import { sized } from "../support/sized.ts";
import { until } from "../support/until.ts";
import { STORES } from "../support/workflow_stores.ts";

setDefaultTimeout(180_000);

const [KIB, MIB, DAY_MS] = [1024, 1024 ** 2, 86_400_000];
/** For brokers without a limit. It lies beyond 2³¹ and 2³² milliseconds, and 2³¹ seconds. */
const CENTURY = 36_500;

async function natsWithDefaultPayload() {
  const server = await startNats({ maxPayload: MIB });
  return { connect: () => new NatsBroker({ url: server.url }), stop: () => server.stop() };
}

/** Returns a text whose JSON has so many characters. */
const textOf = (length, character = "x") => character.repeat(length - 2);

const BROKERS = {
  memory: { start: STORES.memory, bytes: 16 * MIB, days: CENTURY },
  SQLite: { start: STORES.sqlite, bytes: 16 * MIB, days: CENTURY },
  Postgres: { start: STORES.postgres, bytes: 16 * MIB, days: CENTURY },
  "Redis over TCP": { start: STORES.redis, bytes: MIB, days: CENTURY },
  "Redis over HTTP": { start: startRedisOverHttp, bytes: MIB, days: CENTURY },
  NATS: { start: natsWithDefaultPayload, bytes: MIB - 16 * KIB, days: CENTURY },
  RabbitMQ: { start: startRabbitMq, bytes: 16 * MIB, days: 97 },
};

describe.each(Object.keys(BROKERS))("%s", (name) => {
  const { start, bytes, days } = BROKERS[name];
  let store = null;
  let apps = 0;
  beforeAll(async () => {
    store = await start();
  });
  afterAll(() => store.stop());

  function open(handler) {
    const work = queue(`q${apps++}`).handle(handler, { backoff: () => 0, lease: "2m" });
    const jobs = createJobs({ broker: () => store.connect(), queues: [work], log() {} });
    const drainUntil = (what, isDone) =>
      until(what, () => jobs.drain({ budget: { maxWait: 0 } }).then(isDone));
    return { jobs, work, drainUntil, [Symbol.asyncDispose]: () => jobs.close() };
  }

  test.each([
    ["text", () => textOf(bytes)],
    ["text that needs escapes", () => '"'.repeat(bytes / 2 - 1)],
  ])("the largest %s is retried, becomes a dead letter and is redriven", async (_kind, make) => {
    const body = make();
    const intact = [];
    await using app = open((job) => {
      intact.push(job.body === body && job.headers.trace.length === 4_000);
      if (intact.length === 1) throw new Error("Status 503");
      if (intact.length === 2) throw new PermanentError("Refused");
    });
    const { jobs, work } = app;
    await expect(jobs.enqueue(work, `${body}x`)).rejects.toThrow(new RegExp(`(at most|and) ${bytes}\\b`));
    await jobs.enqueue(work, body, { headers: { trace: "t".repeat(4_000) } });
    await app.drainUntil("it was redriven", async () => (await jobs.redrive(work)).redriven === 1);
    await app.drainUntil("it has run again", () => intact.length === 3);
    expect(intact).toEqual([true, true, true]);
  });

  test(`jobs and retries wait for up to ${days} days, and other jobs go on`, async () => {
    const ran = [];
    await using app = open((job) => {
      ran.push(job.body);
      if (job.body === "retry") job.retry({ delay: days * DAY_MS });
    });
    const { jobs, work } = app;
    const delayed = [25, 48, 49, 60, days].map((n) => jobs.enqueue(work, n, { delay: n * DAY_MS }));
    await Promise.all([...delayed, jobs.enqueue(work, "retry"), jobs.enqueue(work, "now")]);
    await app.drainUntil("two have run", () => ran.length >= 2);
    // On RabbitMQ, this one passes the short steps that a wrongly routed job would pass.
    await jobs.enqueue(work, "soon", { delay: 250 });
    await app.drainUntil("the last one has run", () => ran.includes("soon"));
    expect(ran.sort()).toEqual(["now", "retry", "soon"]);
    expect((await jobs.peek(work, { state: "failed" })).jobs).toEqual([]);
  });

  // RabbitMQ has none of these features.
  if (name === "RabbitMQ") return;

  /** Runs a job of the first queue, and returns its result. */
  async function resultOf(queues, options = {}, meanwhile = async (_jobs, _id) => {}) {
    const jobs = createJobs({ broker: () => store.connect(), queues, log() {} });
    await using _ = { [Symbol.asyncDispose]: () => jobs.close() };
    const { id } = await jobs.enqueue(queues[0], null, { id: "job", ...options });
    await meanwhile(jobs, id);
    await jobs.start();
    return await jobs.result(queues[0], id, { timeout: "2m" });
  }

  const KEPT = { keepDone: { for: "1h" } };
  const next = () => queue(`q${apps++}`);

  test("an id and a key of 200 characters", async () => {
    const [id, key] = ["i".repeat(200), "k".repeat(200)];
    expect(await resultOf([next().handle((job) => [job.id, job.key], KEPT)], { id, key })).toEqual([id, key]);
  });

  // Some limits count characters, and the brokers count bytes.
  describe.each(["x", "語"])("of the character %s", (character) => {
    const text = (length) => textOf(length, character);

    test("a result of 250,000 characters", async () => {
      expect((await resultOf([next().handle(() => text(250_000), KEPT)])) === text(250_000)).toBe(true);
    });

    test("streamed text of nearly 250,000 characters", async () => {
      const work = next().handle((job) => {
        job.write(text(249_900));
        return "written";
      }, KEPT);
      expect(await resultOf([work])).toBe("written");
    });

    test("a whenDone job of nearly 100,000 characters", async () => {
      const last = next().handle((job) => job.body === text(99_500), KEPT);
      const members = next().handle(() => {}, KEPT);
      await resultOf([members, last], {}, async (jobs) => {
        await jobs.enqueueMany(members, [{ body: 0 }], {
          whenDone: jobFor(last, text(99_500), { id: "last" }),
        });
        await jobs.start();
        expect(await jobs.result(last, "last", { timeout: "2m" })).toBe(true);
      });
    });

    test("a child's body and result of nearly 250,000 characters", async () => {
      const child = next().handle((job) => job.body);
      const parent = next().workflow(
        async (run) => (await run.invoke("child", child, text(249_900))) === text(249_900),
      );
      expect(await resultOf([parent, child])).toBe(true);
    });

    test("signals of 64,000 characters, and nearly 250,000 in all", async () => {
      const lengths = [64_000, 64_000, 64_000, 57_000];
      const flow = next().workflow(async (run) => {
        const values = await Promise.all(lengths.map((_, at) => run.waitFor(`s${at}`)));
        return values.every((value, at) => value === text(lengths[at]));
      });
      const send = async (jobs, id) => {
        for (const [at, length] of lengths.entries()) await jobs.signal(flow, id, `s${at}`, text(length));
      };
      expect(await resultOf([flow], {}, send)).toBe(true);
    });

    test("messages of 64,000 characters, and nearly 200,000 in an inbox", async () => {
      const lengths = [64_000, 64_000, 64_000, 7_000];
      const flow = next().workflow(async (run) => {
        for (const length of lengths) if ((await run.receive("note")) !== text(length)) return false;
        return true;
      });
      const send = async (jobs, id) => {
        for (const length of lengths) await jobs.send(flow, id, "note", text(length));
      };
      expect(await resultOf([flow], {}, send)).toBe(true);
    });
  });

  test("1,000 follow-up jobs with 250,000 bytes", async () => {
    const bodies = [];
    const followers = next().handle((job) => void bodies.push(job.body), {
      concurrency: 50,
    });
    const work = next().handle(
      (job) => void job.enqueueMany(followers, Array(1_000).fill({ body: textOf(250) })),
      KEPT,
    );
    await resultOf([work, followers], {}, async (jobs) => {
      await jobs.start();
      await until("all have run", () => bodies.length >= 1_000);
    });
    expect(bodies).toEqual(Array(1_000).fill(textOf(250)));
  });

  test("a step's value and a run's result of nearly 1 MiB", async () => {
    const flow = next().workflow(async (run) => {
      const value = await run.step("large", () => textOf(MIB - 100));
      await run.sleep("nap", 100);
      return value;
    });
    expect((await resultOf([flow])) === textOf(MIB - 100)).toBe(true);
  });

  test.each(sized([], [32_000_000]))("a journal of nearly %d bytes", async (most) => {
    const flow = next().workflow(async (run) => {
      let length = 0;
      for (let n = 0; n < most / 1_000_000; n += 1)
        length += (await run.step(`s${n}`, () => "x".repeat(990_000))).length;
      await run.sleep("nap", 2_000);
      return length;
    });
    expect(await resultOf([flow])).toBe(0.99 * most);
  });
});
