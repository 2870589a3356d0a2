import { describe, expect, test } from "bun:test";
import type { Handler } from "../../../src/define/queue.ts";
import { PermanentError } from "../../../src/errors.ts";
import { run } from "../../support/handling.ts";
import { noStrayRejections, World } from "../../support/world.ts";

noStrayRejections();

describe("a handler that fails", () => {
  const failures: [string, Handler<unknown>, string][] = [
    [
      "throws",
      () => {
        throw new Error("no luck");
      },
      "Error: no luck",
    ],
    ["rejects", () => Promise.reject(new TypeError("no luck")), "TypeError: no luck"],
    [
      "cannot reach a server on Node",
      () => {
        const cause = new Error("connect ECONNREFUSED 127.0.0.1:80");
        throw new Error("no mail", { cause: new TypeError("fetch failed", { cause }) });
      },
      "Error: no mail (connect ECONNREFUSED 127.0.0.1:80)",
    ],
    [
      "cannot reach any address of a server on Node",
      () => {
        const cause = new AggregateError([new Error("connect ECONNREFUSED ::1:80")]);
        throw new TypeError("fetch failed", { cause });
      },
      "TypeError: fetch failed (connect ECONNREFUSED ::1:80)",
    ],
    [
      "cannot reach a server on Deno: the URL may contain a token",
      () => {
        const cause = new Error("error sending request for url (http://a/?token=(hush)): refused");
        throw new TypeError("fetch failed", { cause });
      },
      "TypeError: fetch failed (error sending request for url (http://a/…)): refused)",
    ],
    [
      "throws an error with another cause",
      () => {
        throw new Error("no mail", { cause: new Error("bad address\nto: hush") });
      },
      "Error: no mail\nCaused by: bad address",
    ],
    [
      "throws text",
      () => {
        throw "no luck";
      },
      "no luck",
    ],
    [
      "rejects with nothing",
      () => Promise.reject(undefined),
      "The value undefined was thrown instead of an Error",
    ],
    [
      "throws an object",
      () => {
        throw { code: 7 };
      },
      "An object was thrown instead of an Error",
    ],
    [
      "throws an object with a message",
      () => {
        throw { message: "duplicate key", code: "23505" };
      },
      "duplicate key",
    ],
    [
      "throws an error that cannot be read",
      () => {
        throw Object.defineProperty(new Error(), "message", {
          get() {
            throw new Error("unreadable");
          },
        });
      },
      "An object was thrown instead of an Error",
    ],
    [
      "throws what cannot even be looked at",
      () => {
        const { proxy, revoke } = Proxy.revocable({}, {});
        revoke();
        throw proxy;
      },
      "An object was thrown instead of an Error",
    ],
    [
      "rejects with what throws when its kind is asked",
      () =>
        Promise.reject(
          new Proxy(new Error("no luck"), {
            getPrototypeOf() {
              throw new Error("no kind");
            },
          }),
        ),
      "no luck",
    ],
    [
      "forges its id",
      (job) => {
        Object.assign(job, { id: null });
      },
      "TypeError: Attempted to assign to readonly property.",
    ],
    [
      "forges what it has cost",
      (job) => {
        Object.assign(job, { fetches: Number.NaN });
      },
      "TypeError: Attempted to assign to readonly property.",
    ],
    [
      "throws an error named by a symbol",
      () => {
        throw Object.assign(new Error("x"), { name: Symbol("odd") });
      },
      "x",
    ],
    [
      "returns a thenable that rejects",
      // biome-ignore lint/suspicious/noThenProperty: a thenable is what is tested
      () => ({ then: (_: unknown, no: (error: Error) => void) => no(new Error("no luck")) }),
      "Error: no luck",
    ],
    [
      "returns a thenable that throws",
      () => ({
        // biome-ignore lint/suspicious/noThenProperty: a thenable is what is tested
        then() {
          throw new Error("no luck");
        },
      }),
      "Error: no luck",
    ],
    [
      "answers something whose then cannot be read",
      () => ({
        // biome-ignore lint/suspicious/noThenProperty: a thenable is what is tested
        get then() {
          throw new Error("no luck");
        },
      }),
      "Error: no luck",
    ],
  ];
  for (const [what, handler, error] of failures) {
    test(`${what}: its job is retried up to maxAttempts, then a dead letter with the error`, async () => {
      const { verdicts, dead, started, world } = await run(handler, { maxAttempts: 3 });
      expect(verdicts).toEqual(["retry", "retry", "dead"]);
      expect(dead).toEqual([error]);
      expect(started).toBe(3);
      expect(world.told("started").map((one) => one.attempt)).toEqual([1, 2, 3]);
      expect(world.told("finished").map((one) => one.reason)).toEqual([error, error, error]);
    });
  }

  test("with an Error: the event has that same object, with stack and cause", async () => {
    const cause = new TypeError("the cause");
    const thrown = new Error("no luck", { cause });
    const { world } = await run(
      () => {
        throw thrown;
      },
      { maxAttempts: 1 },
    );
    expect(world.told("finished")[0]?.error).toBe(thrown);
    const text = await run(
      () => {
        throw "no luck";
      },
      { maxAttempts: 1 },
    );
    expect(text.world.told("finished")[0]).toMatchObject({ reason: "no luck" });
    expect(text.world.told("finished")[0]).not.toHaveProperty("error");
  });

  test("with a PermanentError: its job is a dead letter at once", async () => {
    const { verdicts, dead } = await run(() => {
      throw new PermanentError("the receiver refuses it");
    });
    expect(verdicts).toEqual(["dead"]);
    expect(dead).toEqual(["PermanentError: the receiver refuses it"]);
  });

  test("with a PermanentError after job.retry(): its job is a dead letter at once", async () => {
    const { verdicts, dead } = await run((job) => {
      job.retry({ delay: 60_000 });
      throw new PermanentError("the receiver refuses it");
    });
    expect(verdicts).toEqual(["dead"]);
    expect(dead).toEqual(["PermanentError: the receiver refuses it"]);
  });

  test("with a long message: it is cut to 1,000 characters without splitting a character", async () => {
    const { dead } = await run(
      () => {
        throw "😀".repeat(800);
      },
      { maxAttempts: 1 },
    );
    expect(dead[0]?.length).toBeLessThanOrEqual(1_000);
    expect(dead[0]?.isWellFormed()).toBe(true);
    expect(dead[0]?.endsWith("…")).toBe(true);
  });

  test("with backoff: the delay is that of the option, or exponential with full jitter", async () => {
    const world = new World();
    await world.add(1);
    const worker = await world.start(
      () => {
        throw new Error("no");
      },
      { maxAttempts: 8, backoff: { base: 1_000, max: 5_000 } },
    );
    await world.untilEmpty();
    await world.platform.run(worker.stop());
    const delays = world.broker.log.flatMap((asked) =>
      asked.settle.flatMap(({ verdict }) => (verdict.kind === "retry" ? [verdict.delayMs] : [])),
    );
    expect(delays.length).toBe(7);
    for (const [index, ms] of delays.entries()) {
      expect(ms).toBeGreaterThanOrEqual(0);
      expect(ms).toBeLessThan(Math.min(5_000, 1_000 * 2 ** index));
    }
    expect(new Set(delays).size).toBe(7);
  });

  test("with a backoff function that throws: the job is still retried", async () => {
    for (const backoff of [
      () => Number.NaN,
      () => -1,
      () => Number.POSITIVE_INFINITY,
      () => "soon" as unknown as number,
      () => {
        throw new Error("faulty");
      },
    ]) {
      const { verdicts } = await run(
        () => {
          throw new Error("no");
        },
        { maxAttempts: 2, backoff },
      );
      expect(verdicts).toEqual(["retry", "dead"]);
    }
  });
});

describe("a handler that succeeds", () => {
  const successes: [string, Handler<unknown>][] = [
    ["returns nothing", () => {}],
    ["returns a value", () => 7],
    ["resolves", async () => "done"],
    [
      "returns a thenable that calls back at once, twice",
      () => ({
        // biome-ignore lint/suspicious/noThenProperty: a thenable is what is tested
        then(yes: () => void) {
          yes();
          yes();
        },
      }),
    ],
    ["returns null", () => null],
  ];
  for (const [what, handler] of successes) {
    test(`${what}: its job is acked`, async () => {
      const { verdicts, started } = await run(handler);
      expect([verdicts, started]).toEqual([["ack"], 1]);
    });
  }
});

describe("job.retry and job.deadLetter", () => {
  test("retry: uses an attempt, has the given delay, and makes a dead letter of the last attempt", async () => {
    const { verdicts, dead, world } = await run((job) => job.retry({ delay: 5_000, reason: "not yet" }), {
      maxAttempts: 2,
    });
    expect(verdicts).toEqual(["retry", "dead"]);
    expect(dead).toEqual(["All attempts are used up (2 of 2). Last retry: not yet"]);
    const at = world.events.flatMap((one, index) =>
      one.type === "started" ? [world.eventTimes[index] ?? 0] : [],
    );
    expect((at[1] ?? 0) - (at[0] ?? 0)).toBeGreaterThanOrEqual(5_000);
  });

  test("retry: without a delay the backoff decides, and without a reason there is none", async () => {
    const { dead } = await run((job) => job.retry(), { maxAttempts: 2 });
    expect(dead).toEqual(["All attempts are used up (2 of 2). Last retry: the handler asked for a retry"]);
  });

  test("retry: a reason of another type is converted to text", async () => {
    const { dead } = await run(
      (job) => job.retry({ reason: new Error("as an error") as unknown as string }),
      {
        maxAttempts: 1,
      },
    );
    expect(dead).toEqual(["All attempts are used up (1 of 1). Last retry: Error: as an error"]);
  });

  test("retry: an invalid delay throws, so the handler fails", async () => {
    for (const delayMs of [-Infinity, Infinity, Number.NaN, "5" as unknown as number]) {
      const { dead } = await run((job) => job.retry({ delay: delayMs }), { maxAttempts: 1 });
      expect(dead[0]).toContain("InvalidOptionError: Invalid delay");
      expect(dead[0]).toContain("to retry job job0: expected ");
    }
  });

  test("retry: an unknown option throws too", async () => {
    for (const [options, text] of [
      [{ delayMS: 5_000 }, /Unknown option "delayMS" to retry job \S+\. Did you mean "delay"\?$/],
      [5_000, /Invalid options 5000 to retry job \S+: expected an object of delay, reason, free$/],
    ] as const) {
      const { dead } = await run((job) => job.retry(options as object), { maxAttempts: 1 });
      expect(dead[0]).toMatch(text);
    }
  });

  test("retry: the event says that the handler asked for it, and its reason; after a throw it does not", async () => {
    const world = new World();
    await world.add(1);
    const worker = await world.start((job) => {
      if (job.attempt === 1) job.retry({ delay: 0 });
      if (job.attempt === 2) job.retry({ delay: 0, reason: "not yet" });
      if (job.attempt === 3) throw new Error("no");
    });
    await world.untilEmpty();
    await world.platform.run(worker.stop());
    const told = world.told("finished").map(({ verdict, asked, reason }) => ({ verdict, asked, reason }));
    expect(told).toEqual([
      { verdict: "retry", asked: true, reason: undefined },
      { verdict: "retry", asked: true, reason: "not yet" },
      { verdict: "retry", asked: undefined, reason: "Error: no" },
      { verdict: "ack", asked: undefined, reason: undefined },
    ]);
  });

  test("deadLetter: makes the job a dead letter at once, with the reason", async () => {
    const { verdicts, dead } = await run((job) => job.deadLetter("of no use"));
    expect([verdicts, dead]).toEqual([["dead"], ["of no use"]]);
  });

  test("the last call counts, even if the handler throws afterwards", async () => {
    expect(
      (
        await run((job) => {
          job.retry();
          job.deadLetter("after all");
        })
      ).dead,
    ).toEqual(["after all"]);
    expect(
      (
        await run((job) => {
          job.deadLetter("decided");
          throw new Error("afterwards");
        })
      ).dead,
    ).toEqual(["decided"]);
  });
});

describe("a delivery that must not run", () => {
  test("because the broker could not read it becomes a dead letter with the reason", async () => {
    const world = new World();
    await world.add(2);
    const inner = world.broker.queue.bind(world.broker);
    world.broker.queue = (name, settings) => {
      const one = inner(name, settings);
      const exchange = one.exchange?.bind(one);
      if (exchange !== undefined) {
        one.exchange = async (request) => {
          const reply = await exchange(request);
          if (reply.claimed === undefined) return reply;
          const deliveries = reply.claimed.deliveries.map((delivery, index) =>
            index === 0 && delivery.id === "job0"
              ? { ...delivery, broken: "its record is cut short" }
              : delivery,
          );
          return { ...reply, claimed: { ...reply.claimed, deliveries } };
        };
      }
      return one;
    };
    const ran: string[] = [];
    const worker = await world.start((job) => ran.push(job.id), { prefetch: 2 });
    await world.untilEmpty();
    await world.platform.run(worker.stop());
    expect(ran).toEqual(["job1"]);
    expect((await world.peek("dead")).map((one) => one.error)).toEqual(["its record is cut short"]);
  });
});
