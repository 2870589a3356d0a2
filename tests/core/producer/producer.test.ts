import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import * as v from "valibot";
import type { Broker } from "../../../src/broker.ts";
import { type QueueDefinition, queue } from "../../../src/define/queue.ts";
import {
  BrokerError,
  BrokerRefusedError,
  EnqueueError,
  InvalidBodyError,
  NotSupportedError,
} from "../../../src/errors.ts";
import { Producer } from "../../../src/producer/producer.ts";
import { LINK_FAULT } from "../../support/faulty_broker.ts";
import { noStrayRejections, World, type WorldOptions } from "../../support/world.ts";

noStrayRejections();

function setUp(options: WorldOptions = {}) {
  const world = new World(options);
  const producer = new Producer({ broker: world.broker, platform: world.platform, requestTimeoutMs: 1_000 });
  return { world, producer };
}

const work = queue<unknown>("work");
const bodies = (count: number, body: unknown = 1) => Array.from({ length: count }, () => ({ body }));

async function failure(act: Promise<unknown>): Promise<Error> {
  try {
    await act;
  } catch (error) {
    return error as Error;
  }
  throw new Error("it did not fail");
}

describe("an enqueue", () => {
  test("of one job returns its id and stores the job as given", async () => {
    const { world, producer } = setUp();
    const answer = await producer.enqueue(
      work,
      { to: "ada" },
      { priority: "high", headers: { "x-trace": "7" } },
    );
    expect(answer).toEqual({ id: expect.any(String), duplicate: false });
    expect((await world.peek("ready"))[0]).toMatchObject({
      id: answer.id,
      body: '{"to":"ada"}',
      priority: "high",
      headers: { "x-trace": "7" },
      attempts: 0,
    });
  });

  test("of no jobs sends nothing", async () => {
    const { world, producer } = setUp();
    expect(await producer.enqueueMany(work, [])).toEqual([]);
    expect(world.broker.count()).toBe(0);
  });

  test("gives each job its own id, and returns the ids in order", async () => {
    const { world, producer } = setUp();
    const answers = await producer.enqueueMany(work, [{ body: 1, id: "mine" }, { body: 2 }, { body: 3 }]);
    expect(answers[0]?.id).toBe("mine");
    expect(new Set(answers.map((one) => one.id)).size).toBe(3);
    expect((await world.peek("ready")).map((one) => one.id)).toEqual(answers.map((one) => one.id));
  });

  test("calculates delays with the broker's clock", async () => {
    const { world, producer } = setUp();
    await producer.enqueue(work, 1, { delay: 5_000 });
    expect(await world.sizes()).toMatchObject({ ready: 0, delayed: 1 });
    await world.platform.pass(5_000);
    expect(await world.sizes()).toMatchObject({ ready: 1, delayed: 0 });
  });

  test("opens the queue once, and again after a failure", async () => {
    const { world, producer } = setUp();
    world.broker.fault = (asked) => (asked.verb === "open" && asked.nth === 0 ? "lost" : undefined);
    expect(await failure(producer.enqueue(work, 1))).toBeInstanceOf(BrokerError);
    expect(world.broker.count("enqueue")).toBe(0);
    await Promise.all([producer.enqueue(work, 1), producer.enqueue(work, 2), producer.enqueue(work, 3)]);
    expect(world.broker.count("open")).toBe(2);
  });

  test("is not affected by later changes to the caller's objects", async () => {
    const { world, producer } = setUp({ roundTripMs: 10 });
    const headers: Record<string, string> = { "x-a": "1" };
    const sent = producer.enqueueMany(work, [{ body: { a: 1 }, headers }]);
    headers["x-a"] = "2";
    await world.platform.run(sent);
    expect((await world.peek("ready"))[0]?.headers).toEqual({ "x-a": "1" });
  });
});

describe("an id chosen by the caller", () => {
  test("keeps out a second job until the first has ended and the dedupe window is over", async () => {
    const { world, producer } = setUp();
    const windowed = queue<unknown>("work", { dedupeWindow: 1_000 });
    expect((await producer.enqueue(windowed, 1, { id: "x", delay: 60_000 })).duplicate).toBe(false);
    await world.platform.pass(50_000);
    expect((await producer.enqueue(windowed, 2, { id: "x" })).duplicate).toBe(true);
    const worker = await world.start(() => {});
    await world.untilEmpty();
    await worker.stop();
    expect((await producer.enqueue(windowed, 3, { id: "x" })).duplicate).toBe(true);
    await world.platform.pass(1_000);
    expect((await producer.enqueue(windowed, 4, { id: "x" })).duplicate).toBe(false);
    expect((await world.peek("ready")).map((one) => one.body)).toEqual(["4"]);
  });

  test("is reported if a running job enqueues its successor with it, but not for other duplicates", async () => {
    const { world, producer } = setUp();
    const chain = queue<unknown>("chain");
    const lines: unknown[] = [];
    const log = (...line: unknown[]) => void lines.push(line);
    await producer.enqueue(chain, 1, { id: "sync" });
    await producer.enqueue(chain, 1, { id: "sync" });
    expect(lines).toEqual([]);
    const next = () => producer.enqueue(chain, 2, { id: "sync", delay: 1_000 });
    const worker = await world.start(next, {}, { log }, "chain");
    await world.untilEmpty("chain");
    await worker.stop();
    expect(lines).toEqual([
      [
        "warn",
        "An enqueue was a duplicate, because this job has its id and still runs. That is fine for a repeated request. A handler that enqueues its next job needs another id, such as sync:2",
        { queue: "chain", job: "sync", attempt: 1 },
      ],
    ]);
  });

  test("is not reported if a job with `unique` waits already", async () => {
    const { world, producer } = setUp();
    const index = queue<unknown>("index");
    const lines: unknown[] = [];
    const duplicates: boolean[] = [];
    const update = () => producer.enqueue(index, 1, { id: "update", unique: "untilStarted" });
    await update();
    const handler = async () => {
      // The first change waits. The second one is a duplicate of it.
      if (duplicates.length === 0) duplicates.push((await update()).duplicate, (await update()).duplicate);
    };
    const worker = await world.start(handler, {}, { log: (...line) => void lines.push(line) }, "index");
    await world.untilEmpty("index");
    await worker.stop();
    expect([duplicates, lines]).toEqual([[false, true], []]);
  });

  test("is never reported if it was generated", async () => {
    const { world, producer } = setUp();
    await producer.enqueueMany(work, bodies(500));
    expect(world.broker.of("enqueue")[0]?.enqueue?.jobs.every((job) => job.dedupe)).toBe(false);
    expect((await world.sizes()).ready).toBe(500);
  });
});

describe("many jobs", () => {
  test("are sent in requests of as many as the broker accepts", async () => {
    const { world, producer } = setUp({ limits: { maxEnqueue: 30 } });
    await producer.enqueueMany(work, bodies(100));
    expect(world.broker.of("enqueue").map((asked) => asked.enqueue?.jobs.length)).toEqual([30, 30, 30, 10]);
    expect(new Set(world.broker.of("enqueue").map((asked) => asked.enqueue?.requestId)).size).toBe(4);
    expect((await world.sizes()).ready).toBe(100);
  });

  test("are sent in requests of at most a million bytes, or a single job", async () => {
    const { world, producer } = setUp();
    const text = queue<unknown>("work", { codec: "text" });
    await producer.enqueueMany(text, [
      ...bodies(5, "x".repeat(400_000)),
      ...bodies(1, "y".repeat(3_000_000)),
      ...bodies(2, "é".repeat(300_000)),
    ]);
    expect(world.broker.of("enqueue").map((asked) => asked.enqueue?.jobs.length)).toEqual([2, 2, 1, 1, 1, 1]);
  });

  test("arrive in order, whatever their sizes", async () => {
    await fc.assert(
      fc.property(
        fc.array(fc.integer({ min: 0, max: 700_000 }), { maxLength: 12 }),
        fc.integer({ min: 1, max: 5 }),
        async (sizes, maxEnqueue) => {
          const { world, producer } = setUp({ limits: { maxEnqueue } });
          const text = queue<unknown>("work", { codec: "text" });
          const answers = await producer.enqueueMany(
            text,
            sizes.map((size) => ({ body: "x".repeat(size) })),
          );
          expect((await world.peek("ready")).map((one) => one.id)).toEqual(answers.map((one) => one.id));
          for (const { enqueue } of world.broker.of("enqueue")) {
            const jobs = enqueue?.jobs ?? [];
            expect(jobs.length).toBeGreaterThan(0);
            expect(jobs.length).toBeLessThanOrEqual(maxEnqueue);
            const bytes = jobs.reduce((sum, job) => sum + job.body.length, 0);
            expect(jobs.length === 1 || bytes <= 1_000_000).toBe(true);
          }
        },
      ),
      { numRuns: 30 },
    );
  });
});

describe("a request that fails", () => {
  for (const fault of ["lost", "replyLost", "hangs", "hangsAfter", "throws", "repeated"] as const) {
    test(`${fault}: is sent again with its own id, and adds no job twice`, async () => {
      const { world, producer } = setUp();
      world.broker.fault = (asked) => (asked.verb === "enqueue" && asked.nth < 2 ? fault : undefined);
      const answers = await world.platform.run(producer.enqueueMany(work, bodies(10)));
      expect(answers.every((one) => !one.duplicate)).toBe(true);
      expect(new Set(world.broker.of("enqueue").map((asked) => asked.enqueue?.requestId)).size).toBe(1);
      expect((await world.peek("ready")).map((one) => one.id)).toEqual(answers.map((one) => one.id));
    });
  }

  test("is not repeated if the broker does not remember request ids", async () => {
    const { world, producer } = setUp({ lacks: ["full"] });
    world.broker.fault = (asked) => (asked.verb === "enqueue" ? "replyLost" : undefined);
    expect(await failure(world.platform.run(producer.enqueue(work, 1)))).toBeInstanceOf(EnqueueError);
    expect(world.broker.count("enqueue")).toBe(1);
  });

  test("each time throws an EnqueueError with how many jobs were accepted, and how many may have been", async () => {
    const { world, producer } = setUp({ limits: { maxEnqueue: 10 } });
    world.broker.fault = (asked) => (asked.verb === "enqueue" && asked.nth >= 2 ? "replyLost" : undefined);
    const error = await failure(world.platform.run(producer.enqueueMany(work, bodies(35, "the secret"))));
    expect(error).toBeInstanceOf(EnqueueError);
    expect(error).toMatchObject({ accepted: 20, uncertain: 10 });
    expect(error.message).toBe(
      `Could not enqueue to queue work: ${LINK_FAULT} (20 of 35 jobs are in the queue, the next 10 may be)`,
    );
    expect(error.cause).toBeInstanceOf(BrokerError);
    expect(world.broker.count("enqueue")).toBe(2 + 3);
    expect((await world.sizes()).ready).toBe(30);
    expect(`${error.message} ${error.stack}`).not.toContain("secret");
  });

  test("says that nothing changed only if that is true for every attempt", async () => {
    for (const [first, uncertain, rest] of [
      ["full", 0, ""],
      ["replyLost", 10, ", the next 10 may be"],
    ] as const) {
      const { world, producer } = setUp({ limits: { maxEnqueue: 10 } });
      world.broker.fault = (asked) =>
        asked.verb === "enqueue" && asked.nth >= 1 ? (asked.nth === 1 ? first : "full") : undefined;
      const error = await failure(world.platform.run(producer.enqueueMany(work, bodies(35))));
      expect(error).toBeInstanceOf(EnqueueError);
      expect(error).toMatchObject({ accepted: 10, uncertain });
      expect(error.message).toBe(
        `Could not enqueue to queue work: ${LINK_FAULT} (10 of 35 jobs are in the queue${rest})`,
      );
    }
  });

  test("because the broker refused the first one throws that refusal", async () => {
    const { world, producer } = setUp();
    world.broker.fault = (asked) => (asked.verb === "enqueue" ? "refused" : undefined);
    expect(await failure(producer.enqueue(work, 1))).toBeInstanceOf(BrokerRefusedError);
    expect(world.broker.count("enqueue")).toBe(1);
  });

  test("because the broker refused a later one says how many jobs were accepted", async () => {
    const { world, producer } = setUp({ limits: { maxEnqueue: 10 } });
    world.broker.fault = (asked) => (asked.verb === "enqueue" && asked.nth === 1 ? "refused" : undefined);
    const error = await failure(producer.enqueueMany(work, bodies(30)));
    expect(error).toBeInstanceOf(EnqueueError);
    expect(error).toMatchObject({ accepted: 10, uncertain: 0 });
    expect(error.cause).toBeInstanceOf(BrokerRefusedError);
  });

  test("because of a refusal after a lost reply does not say that nothing was enqueued", async () => {
    const { world, producer } = setUp();
    world.broker.fault = (asked) =>
      asked.verb === "enqueue" ? (asked.nth === 0 ? "replyLost" : "refused") : undefined;
    const error = await failure(world.platform.run(producer.enqueue(work, 1)));
    expect(error).toBeInstanceOf(EnqueueError);
    expect(error).toMatchObject({ accepted: 0, uncertain: 1 });
    expect(error.cause).toBeInstanceOf(BrokerRefusedError);
    expect(await world.peek("ready")).toHaveLength(1);
  });
});

describe("an invalid job", () => {
  const emails = queue("work", { body: v.object({ to: v.pipe(v.string(), v.email()) }) });

  test("is reported with its index, and nothing is sent", async () => {
    const { world, producer } = setUp();
    const jobs = [...bodies(3, { to: "a@b.example" }), ...bodies(1, { to: "no secret" })] as {
      body: { to: string };
    }[];
    const error = await failure(producer.enqueueMany(emails, jobs));
    expect(error).toBeInstanceOf(TypeError);
    expect(error.message).toBe(
      "Cannot enqueue job 3 to queue work. The body does not fit the queue's schema at: to (Invalid email)",
    );
    expect(world.broker.count()).toBe(0);
  });

  test("throws an error with a code and the places of the fault, but no values", async () => {
    const { producer } = setUp();
    const list = queue("work", { body: v.object({ to: v.array(v.pipe(v.string(), v.email())) }) });
    const body = { to: ["a@b.example", "a secret", "a secret"] };
    const given = await failure(producer.enqueue(list, body));
    const raw = await failure(
      producer.enqueueRaw(list, [{ body: '{"to":[]}' }, { body: JSON.stringify(body) }]),
    );
    for (const [error, index] of [[given, 0] as const, [raw, 1] as const]) {
      expect(error).toBeInstanceOf(InvalidBodyError);
      expect(error).toMatchObject({
        name: "InvalidBodyError",
        queue: "work",
        index,
        reason: "The body does not fit the queue's schema at: to.1 (Invalid email), to.2 (Invalid email)",
        issues: [
          { path: "to.1", message: "Invalid email" },
          { path: "to.2", message: "Invalid email" },
        ],
      });
      expect(JSON.stringify(error) + error.message + error.stack).not.toContain("a secret");
    }
    const many = await failure(
      producer.enqueue(list, { to: Array.from({ length: 1_000 }, () => "a secret") }),
    );
    expect((many as InvalidBodyError).issues).toHaveLength(20);
  });

  test("has its own error code for a body that the codec cannot encode", async () => {
    const { producer } = setUp();
    const text = queue<unknown>("work", { codec: "text" });
    const faulty = [
      producer.enqueue(work, undefined),
      producer.enqueue(text, "\ud800"),
      producer.enqueueRaw(work, [{ body: "no json" }]),
      producer.enqueueRaw(text, [{ body: "\ud800" }]),
    ];
    for (const attempt of faulty) {
      const error = await failure(attempt);
      expect(error).toBeInstanceOf(InvalidBodyError);
      const { reason, issues } = error as InvalidBodyError;
      expect(issues).toEqual([{ path: "", message: reason }]);
    }
    expect(await failure(producer.enqueue(work, 1, { id: "" }))).not.toBeInstanceOf(InvalidBodyError);
    expect(await failure(producer.enqueueRaw(work, [{ body: 5 as never }]))).not.toBeInstanceOf(
      InvalidBodyError,
    );
  });

  test("is also one that only the worker's check would reject", async () => {
    const { world, producer } = setUp();
    const dated = queue("work", { body: v.object({ at: v.date() }) });
    const error = await failure(producer.enqueue(dated, { at: new Date() }));
    expect(error.message).toContain("at: at");
    expect(world.broker.count()).toBe(0);
  });

  test("cannot be encoded by the queue's codec", async () => {
    const { world, producer } = setUp();
    const cycle: Record<string, unknown> = { secret: 1 };
    cycle.self = cycle;
    const odd = {
      toJSON() {
        throw new Error("a secret");
      },
    };
    for (const body of [undefined, () => {}, 5n, cycle, odd]) {
      const error = await failure(producer.enqueue(work, body));
      expect(error).toBeInstanceOf(TypeError);
      expect(error.message).toStartWith(
        "Cannot enqueue job 0 to queue work. The body cannot be written as JSON: ",
      );
      expect(`${error.message} ${String(error.cause)}`).not.toContain("secret");
    }
    const text = queue<unknown>("work", { codec: "text" });
    expect((await failure(producer.enqueue(text, 5))).message).toContain(
      'The body is a number, but the queue takes text. Give a string, or use the codec "json"',
    );
    expect((await failure(producer.enqueue(text, "\ud800"))).message).toContain("surrogate");
    const bytes = queue<unknown>("work", { codec: "bytes" });
    expect((await failure(producer.enqueue(bytes, "text"))).message).toContain("Give a Uint8Array");
    expect(world.broker.count()).toBe(0);
  });

  const options: [string, unknown, string, string][] = [
    ["id", "", 'Invalid id ""', "a text of 1 to 200 characters, without control characters"],
    ["id", "a\nb", "Invalid id (3 characters)", "a text of 1 to 200 characters, without control characters"],
    [
      "id",
      "ü".repeat(49),
      "Invalid id (49 characters)",
      "at most 200 characters when encoded, but it has 202",
    ],
    ["id", "x".repeat(201), "Invalid id (201 characters)", "a text of 1 to 200"],
    ["id", 5, "Invalid id 5", "a text of 1 to 200"],
    ["delay", -Infinity, "Invalid delay -Infinity", "milliseconds, 0 or more"],
    ["delay", Number.NaN, "Invalid delay NaN", "milliseconds, 0 or more"],
    ["delay", "5", 'Invalid delay "5"', "a number and a unit"],
    ["priority", "urgent", 'Invalid priority "urgent"', 'one of "high", "normal", "low"'],
    ["headers", { "Eddy-Up": "1" }, "Invalid headers.Eddy-Up (a string)", "a name of letters"],
    ["headers", { "a b": "1" }, "Invalid headers.… (a string)", "a name of letters"],
    ["headers", { "x-up": "line\nbreak" }, "Invalid headers.x-up (a string)", "printable ASCII text"],
    ["headers", { "x-up": 5 }, "Invalid headers.x-up (a number)", "printable ASCII text"],
    ["headers", null, "Invalid headers null", "an object"],
    ["headers", "x", "Invalid headers (a string)", "an object"],
    ["headers", ["a"], "Invalid headers (an array)", "an object"],
    ["headers", new Map([["a", "b"]]), "Invalid headers (a Map)", "an object"],
    ["headers", new Headers({ a: "b" }), "Invalid headers (a Headers)", "an object"],
  ];
  for (const [field, value, is, expected] of options) {
    test(`with ${field} ${JSON.stringify(value)?.slice(0, 30)} is rejected`, async () => {
      const { world, producer } = setUp();
      const error = await failure(producer.enqueueMany(work, [{ body: 1 }, { body: 1, [field]: value }]));
      expect(error).toBeInstanceOf(TypeError);
      expect(error.message).toStartWith(`${is} for job 1 of queue work: expected ${expected}`);
      expect(world.broker.count()).toBe(0);
    });
  }

  test("that is too large is rejected with its size and the limit, before anything is sent", async () => {
    const { world, producer } = setUp({ limits: { maxBodyBytes: 100 } });
    const text = queue<unknown>("work", { codec: "text" });
    const error = await failure(
      producer.enqueueMany(text, [...bodies(1, "x".repeat(100)), ...bodies(1, "é".repeat(51))]),
    );
    expect(error).toBeInstanceOf(RangeError);
    expect(error.message).toContain(
      "The body of job 1 for queue work has 102 bytes, and the faulty broker takes at most 100",
    );
    expect(world.broker.count("enqueue")).toBe(0);
  });
});

describe("a broker without some capabilities", () => {
  const sent = { delay: 5, priority: "high", id: "mine" } as const;
  for (const [capability, field, others] of [
    ["delay", "delay", { delay: 0, priority: "high", id: "mine" }],
    ["full", "priority", { delay: 5, priority: "normal" }],
    ["full", "id", { delay: 5 }],
  ] as const) {
    test(`without ${capability}: a job with ${field} is rejected, and nothing is sent`, async () => {
      const { world, producer } = setUp({ lacks: [capability] });
      const jobs = [{ body: 1 }, { body: 2, [field]: sent[field] }];
      const error = await failure(producer.enqueueMany(work, jobs));
      expect(error).toBeInstanceOf(NotSupportedError);
      expect(error.message).toStartWith(
        `The faulty broker does not support ${field}, which is set for job 1 of queue work`,
      );
      expect(world.broker.count()).toBe(0);
      await producer.enqueue(work, 1, others);
      expect(world.broker.count("enqueue")).toBe(1);
    });
  }
});

describe("encoded bodies", () => {
  test("are sent byte for byte", async () => {
    const { world, producer } = setUp();
    const raw = '{ "id": 9007199254740993123,  "a":\t1 }';
    const bytes = new TextEncoder().encode('"as bytes"');
    await producer.enqueueRaw(work as QueueDefinition, [{ body: raw }, { body: bytes }]);
    const seen = (await world.peek("ready")).map((one) => one.body);
    expect(seen[0]).toBe(raw);
    expect(seen[1]).toEqual(bytes);
  });

  test("are sent as they were at the call, even if the caller changes them later", async () => {
    const fill = new Uint8Array(1);
    const value = { n: 0 };
    const raw = queue("work", { codec: "bytes" }) as QueueDefinition;
    const slow = queue("work", { body: { "~standard": { version: 1, vendor: "t", validate: slowly } } });
    const { world, producer } = setUp();
    async function slowly(given: unknown) {
      await world.platform.sleep(1);
      return { value: given };
    }
    const sent: Promise<unknown>[] = [];
    for (let n = 0; n < 4; n += 1) {
      fill[0] = n;
      value.n = n;
      // Each call waits before it sends: for the queue to open, or for its schema.
      if (n % 2 === 0) sent.push(producer.enqueue(raw, fill), producer.enqueueRaw(raw, [{ body: fill }]));
      sent.push(producer.enqueueMany(slow, [{ body: value }, { body: value }]));
    }
    await world.platform.run(Promise.all(sent));
    const seen = (await world.peek("ready")).map(({ body }) =>
      typeof body === "string" ? JSON.parse(body).n : body[0],
    );
    expect(seen.toSorted()).toEqual([0, 0, 0, 0, 1, 1, 2, 2, 2, 2, 3, 3]);
  });

  test("are rejected with an explanation if their memory was transferred", async () => {
    const { world, producer } = setUp();
    const bytes = new Uint8Array(4);
    structuredClone(bytes.buffer, { transfer: [bytes.buffer] });
    for (const sent of [
      producer.enqueue(queue("work", { codec: "bytes" }) as QueueDefinition, bytes),
      producer.enqueueRaw(queue("work", { codec: "bytes" }) as QueueDefinition, [{ body: bytes }]),
    ]) {
      expect((await failure(sent)).message).toBe(
        "Invalid body (an object) for job 0 of queue work: its memory was transferred. Enqueue it before that, or enqueue a copy",
      );
    }
    expect(world.broker.log).toEqual([]);
  });

  test("are checked in the same way as by the worker", async () => {
    const { world, producer } = setUp();
    const checked = queue("work", { body: v.number() }) as unknown as QueueDefinition;
    expect((await failure(producer.enqueueRaw(checked, [{ body: '"x"' }]))).message).toContain(
      "does not fit",
    );
    expect((await failure(producer.enqueueRaw(checked, [{ body: "{secret" }]))).message).toContain(
      "not valid JSON",
    );
    expect((await failure(producer.enqueueRaw(checked, [{ body: 5 as never }]))).message).toContain(
      "Invalid body (a number) for job 0 of queue work: expected a string or a Uint8Array",
    );
    expect((await failure(producer.enqueueRaw(checked, [{ body: "\ud800" }]))).message).toContain(
      "surrogate",
    );
    expect(world.broker.count()).toBe(0);
  });
});

test("an enqueue works again after the broker's open threw at once", async () => {
  const { world } = setUp();
  let opens = 0;
  const broker: Broker = {
    name: world.broker.name,
    capabilities: world.broker.capabilities,
    requests: 0,
    close: () => world.broker.close(),
    queue(name, settings) {
      const inner = world.broker.queue(name, settings);
      const open = () => {
        opens += 1;
        if (opens === 1) throw new BrokerError("memory", "open", "the network is unreachable");
        return inner.open();
      };
      return { ...inner, name, limits: inner.limits, open, enqueue: (id, jobs) => inner.enqueue(id, jobs) };
    },
  };
  const producer = new Producer({ broker, platform: world.platform });
  expect((await failure(producer.enqueue(work, 1))).message).toContain("the network is unreachable");
  expect((await producer.enqueue(work, 1)).duplicate).toBe(false);
});
