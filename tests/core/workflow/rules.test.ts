import { describe, expect, test } from "bun:test";
import * as v from "valibot";
import { PermanentError, queue, type Run, StepError } from "../../../src/mod.ts";
import { inFirstAttempt } from "../../support/first_attempt.ts";
import { app, fail, HOSTS, type Tools } from "./app.ts";

const ONCE = { maxAttempts: 1 };

describe.each([...HOSTS])("in a %s", (host) => {
  describe("1: the function only decides", () => {
    test("I/O outside of steps blocks the run, and the late call is named", async () => {
      const one = await app(host, async (run, { io, see }) => {
        await io(5);
        await run.step("charge", () => see("charged"));
      });
      const { run } = await one.after();
      expect([run?.status, one.seen]).toEqual(["blocked", []]);
      expect(run?.reason).toContain("awaits something that is not an open call of run");
      expect(one.logs.join()).toContain('calls step "charge" after it has awaited');
    });

    test("a timer cannot win a race against a wait", async () => {
      const one = await app(host, (run, { io }) =>
        Promise.race([io(5).then(() => "timer"), run.step("slow", () => io(50))]),
      );
      const { run, result } = await one.work(100);
      expect([run?.status, result]).toEqual(["blocked", undefined]);
    });

    test("a call inside a step fails that step at once", async () => {
      const one = await app(host, (run) => run.step("outer", () => run.sleep("inner", 1)));
      const { failure } = await one.after();
      expect(failure).toMatchObject({ step: "outer", attempt: 1, error: { name: "NotSupportedError" } });
    });
  });

  describe("2: a replay repeats the journal", () => {
    test("steps of one name in parallel loops keep their values", async () => {
      const one = await app(host, async (run, { io, see }) => {
        async function* rows(from: number) {
          for (let row = from; row < from + 40; row += 1) yield row;
        }
        const branch = async (from: number, ms: number) => {
          let sum = 0;
          for await (const row of rows(from))
            sum += await run.step("send", () => io(ms).then(() => see(row)));
          return sum;
        };
        const sums = await Promise.all([branch(0, 7), branch(100, 3)]);
        await run.sleep("night", "8h");
        return sums;
      });
      await one.after();
      expect((await one.after("8h")).result).toEqual([780, 4780]);
      expect(one.seen).toHaveLength(80);
    });

    test("Promise.race has the same winner in a replay", async () => {
      const one = await app(host, async (run, { io }) => {
        const first = await Promise.race(
          [30, 10, 20].map((ms) => run.step("try", () => io(ms).then(() => ms))),
        );
        await run.sleep("night", "8h");
        return first;
      });
      await one.after();
      expect((await one.after("8h")).result).toBe(10);
    });

    test("a signal wins run.race against a running step, which is aborted", async () => {
      const one = await app(host, (run, { io, see }) =>
        run.race({
          answer: run.step("answer", ({ signal }) => io(30_000, signal).catch(() => see("aborted"))),
          stop: run.waitFor("stop"),
        }),
      );
      const stop = () => one.platform.sleep(500).then(() => one.jobs.signal(one.runs, "r", "stop", 7));
      expect((await one.work(6_000, stop)).result).toEqual({ winner: "stop", value: 7 });
      expect(one.seen).toEqual(["aborted"]);
    });

    test.each([
      ["done", () => {}],
      ["failed", () => fail()],
    ])("a loser that finishes is undone, and its run is %s", async (status, refund) => {
      const one = await app(
        host,
        (run, { io, see }) =>
          run.race([
            run.step("charge", () => io(2_000), { undo: () => see("refund") && refund() }),
            run.sleep("late", "1s"),
          ]),
        ONCE,
      );
      expect([(await one.after()).run?.status, one.seen]).toEqual([status as never, ["refund"]]);
    });

    test("a wait that nothing awaits is named in a warning", async () => {
      const one = await app(host, (run) => void run.sleep("forgotten", "1h"));
      expect([(await one.after()).state, one.logs]).toEqual([
        "done",
        [expect.stringContaining("before these waits")],
      ]);
    });

    test("a wait that loses leaves its signal to a later one", async () => {
      const one = await app(host, async (run) => {
        await run.race([run.waitFor("go"), run.sleep("patience", "1h")]);
        await run.sleep("night", "8h");
        return run.waitFor("go");
      });
      await one.after();
      await one.after("1h");
      await one.jobs.signal(one.runs, "r", "go", new Date(5));
      expect((await one.after("8h")).result).toEqual(new Date(5));
    });

    test.each([
      ["a promise of its own", (run: Run) => run.race([Promise.resolve()]), "only calls of run"],
      [
        "an option",
        (run: Run) => run.invoke("a", queue("b"), 1, { timout: 1 } as never),
        'Did you mean "timeout"',
      ],
      ["a second wait", (run: Run) => Promise.all([run.waitFor("a"), run.waitFor("a")]), "only once"],
      [
        "a loser",
        async (run: Run) => {
          const stop = run.waitFor("stop");
          for (;;) await run.race([stop, run.step("work", () => {})]);
        },
        '"stop" has lost a race',
      ],
    ])("%s is refused by name", async (_, code, message) => {
      expect((await (await app(host, code)).after()).failure?.message).toContain(message);
    });

    test("logs, text and jobs come once", async () => {
      const mails = queue<number>("mails");
      const one = await app(
        host,
        async (run) => {
          for (const day of [1, 2, 3]) {
            run.log.info(`day ${day}`);
            run.progress(day);
            await run.enqueue(mails, day);
            await run.sleep("day", "1d");
          }
        },
        { others: ({ see }) => [mails.handle((job) => see(job.body))] },
      );
      for (const pause of ["0s", "1d", "1d", "1d"]) await one.after(pause);
      expect(await one.find()).toMatchObject({ state: "done", progress: 3 });
      expect([one.logs, one.seen]).toEqual([
        ["day 1", "day 2", "day 3"],
        [1, 2, 3],
      ]);
    });
  });

  describe("3: an outcome is final", () => {
    test("a caught failure is the same in a replay, and its step never runs again", async () => {
      const one = await app(host, async (run, { see }) => {
        const error = await run
          .step("card", ({ attempt }) => fail(see(`card ${attempt}`), { code: "expired" }), {
            maxAttempts: 2,
          })
          .catch((error) => error);
        await run.step("invoice", () => see("invoice"));
        for (let day = 0; day < 5; day += 1) await run.sleep("stock", "1s");
        return [error instanceof StepError, error.step, error.cause];
      });
      expect((await one.after()).result).toEqual([
        true,
        "card",
        { name: "Error", message: "card 2", code: "expired" },
      ]);
      expect(one.seen).toEqual(["card 1", "card 2", "invoice"]);
    });

    test("a timeout is an attempt, and all attempts have one idempotency key", async () => {
      const one = await app(host, async (run, { see, io }) => {
        await run.step("first", ({ idempotencyKey }) => see(idempotencyKey));
        await run.step("hangs", (step) => Promise.all([see(step.idempotencyKey), io(1e6)]), {
          maxAttempts: 2,
          timeout: "1s",
        });
      });
      expect((await one.after()).failure).toMatchObject({
        step: "hangs",
        attempt: 2,
        error: { name: "TimeoutError" },
      });
      const [first, second, third] = one.seen;
      expect([one.seen.length, first === second, second === third]).toEqual([3, false, true]);
    });

    test("the default attempts outlast an hour", async () => {
      const one = await app(host, (run) => run.step("call", () => fail()));
      let job = await one.after();
      while (job.state !== "dead") job = await one.after(`${job.dueAt! - one.platform.wallNow()}ms`);
      expect(job.failure?.attempt).toBe(16);
      expect(job.failure!.at - job.enqueuedAt).toBeGreaterThan(3_600_000);
    });

    test("a child's failure and result carry the error's fields", async () => {
      const cards = queue("cards").workflow((run) =>
        run.step("pay", () => fail("declined", { code: 51 }), ONCE),
      );
      const plain = queue("plain").handle(() => fail("gone", { status: 410 }), ONCE);
      const one = await app(
        host,
        async (run, { see }) => {
          see(await run.invoke("plain", plain, null).catch((error) => error.cause));
          await run.invoke("card", cards, null);
        },
        { others: () => [cards, plain] },
      );
      await one.after();
      expect(one.seen.at(-1)).toMatchObject({ message: "gone", status: 410 });
      const error = await one.jobs.result(one.runs, "r").catch((error) => error);
      expect(error).toMatchObject({ cause: { message: "declined", code: 51 }, failure: { step: "card" } });
    });
  });

  describe("4: interruptions are invisible", () => {
    test("a loop that catches everything sends each mail, and uses no attempt", async () => {
      const one = await app(host, async (run, { io, see }) => {
        let bounced = 0;
        for (let mail = 0; mail < 20; mail += 1) {
          const send = (signal: AbortSignal) =>
            io(100, signal).then(
              () => see(mail),
              () => "swallowed",
            );
          await run
            .step(
              "send",
              inFirstAttempt(({ signal }) => send(signal)),
            )
            .catch(() => bounced++);
        }
        return bounced;
      });
      for (let stops = 0; stops < 20; stops += 1) await one.work(150);
      expect((await one.after()).result).toBe(0);
      expect(one.seen).toEqual(Array.from({ length: 20 }, (_, mail) => mail));
    });

    test("a step that has not taken the signal finishes, and does not repeat", async () => {
      const one = await app(host, async (run, { io, see }) => {
        for (const name of ["a", "b"]) await run.step(name, () => io(100).then(() => void see(name)));
      });
      expect((await one.work(50)).steps).toEqual({ a: undefined });
      expect([(await one.after()).state, one.seen]).toEqual(["done", ["a", "b"]]);
    });
  });

  describe("5: a run suspends", () => {
    test("a child starts beside a running step, and a timer fires there", async () => {
      const child = queue("child");
      const one = await app(
        host,
        (run, { io, see }) =>
          Promise.all([
            run.step("slow", () => io(20_000).then(() => see("slow"))),
            run.invoke("child", child, null),
            run.sleep("nap", "5s").then(() => run.step("woke", () => see("woke"))),
          ]),
        { others: ({ see }) => [child.handle(() => see("child"))] },
      );
      expect((await one.after()).result).toEqual(["slow", "child", "woke"]);
      expect(one.seen).toEqual(["child", "woke", "slow"]);
    });

    test("a signal that came in time wins against its timeout", async () => {
      const one = await app(host, async (run) => [
        await run.waitFor("early", { timeout: "1h" }),
        await run.waitFor("never", { timeout: "1h" }),
      ]);
      expect((await one.after()).waitingFor).toMatchObject([{ kind: "signal", name: "early" }]);
      await one.jobs.signal(one.runs, "r", "early", 1n);
      await one.after("2h");
      expect((await one.after("1h")).result).toEqual([1n, undefined]);
    });

    test("steps that nothing awaits still finish", async () => {
      const one = await app(host, (run, { see }) => {
        void run.step("a", ({ attempt }) => attempt > 1 || fail()).then(() => run.step("b", () => see("b")));
      });
      expect([(await one.after()).state, one.seen]).toEqual(["done", ["b"]]);
    });
  });

  describe("6: values come back as they went in", () => {
    test("from a step, a child and the run", async () => {
      const cycle: Record<string, unknown> = {};
      cycle.self = cycle;
      const values = [
        ...[undefined, null, Number.NaN, -0, 2n ** 70n, new Date(1), "\ud83d\0\n", cycle, { a: undefined }],
        ...[new Map([[1, new Set("ab")]]), new Uint8Array([0, 255]), new ArrayBuffer(3)],
        ...[{ "eddy:value": 1 }, { "eddy:lost": "no" }],
      ];
      const echo = queue<number>("echo").workflow((run) => values[run.body]);
      const one = await app(
        host,
        async (run) => {
          const stepped = await Promise.all(values.map((value) => run.step("value", () => value)));
          return [stepped, await Promise.all(values.map((_, index) => run.invoke("echo", echo, index)))];
        },
        { others: () => [echo] },
      );
      await one.after();
      expect(await one.jobs.result(one.runs, "r")).toStrictEqual([values, values]);
    });

    test.each([
      [() => {}, "it is a function"],
      [Symbol(), "a symbol"],
      [[Promise.resolve()], "not awaited"],
      ["x".repeat(1_100_000), "has at least 1100000 bytes"],
      ["€".repeat(400_000), "has 1200002 bytes"],
    ])("another value fails its step at once (%#)", async (value, message) => {
      const one = await app(host, (run, { see }) => run.step("load", () => see(1) && value));
      expect((await one.after()).failure?.message).toContain(message);
      expect(one.seen).toEqual([1]);
    });
  });

  describe("7: changed code never repeats or skips work", () => {
    const old = async (run: Run, { see }: Tools) => {
      await run.step("charge", () => see("charge"));
      await run.sleep("wait", "1h");
      await run.step("ship", () => see("ship"));
    };
    const steps =
      (...names: string[]) =>
      async (run: Run, { see }: Tools) => {
        for (const name of names)
          await (name === "wait" ? run.sleep(name, "1h") : run.step(name, () => see(name)));
      };

    test.each([
      [steps("charge card", "wait", "ship"), 'calls step "charge card", and the journal has step "charge"'],
      [steps("charge", "charge", "wait", "ship"), 'calls step "charge", and the journal has sleep "wait"'],
      [steps("wait", "ship"), 'calls sleep "wait", and the journal has step "charge"'],
      [steps("charge"), 'returns, and the journal has sleep "wait"'],
      [() => fail("a bug"), "throws Error (a bug)"],
    ])("a run is blocked until the rollback (%#)", async (changed, reason) => {
      const one = await app(host, old);
      await one.after();
      one.deploy(changed);
      const blocked = await one.after("1h");
      expect([blocked.run?.status, blocked.attempts, one.seen]).toEqual(["blocked", 0, ["charge"]]);
      expect(blocked.run?.reason).toContain(reason);
      one.deploy(old);
      expect([(await one.after("5m")).run?.status, one.seen]).toEqual(["done", ["charge", "ship"]]);
    });

    test("a step that has lost its undo blocks the run", async () => {
      const one = await app(host, async (run) => {
        await run.step("charge", () => {}, { undo() {} });
        await run.sleep("wait", "1h");
      });
      await one.after();
      one.deploy(old);
      expect((await one.after("1h")).run?.reason).toContain('calls step "charge" without its undo');
    });

    test("run.changed is false only for runs that were past it, and can be removed later", async () => {
      const changed = async (run: Run, tools: Tools) => {
        if (run.changed("check")) await steps("check")(run, tools);
        await old(run, tools);
        return run.changed("check");
      };
      const one = await app(host, old);
      await one.after();
      one.deploy(changed);
      await one.jobs.enqueue(one.runs, null, { id: "new" });
      expect((await one.after("1h")).result).toBe(false);
      one.deploy(steps("check", "charge", "wait", "ship"));
      await one.after("1h");
      expect(one.seen.toSorted()).toEqual(["charge", "charge", "check", "ship", "ship"]);
    });

    test.each([
      ["data", "done", () => new Date(0)],
      ["an instance", "blocked", () => new (class Money {})()],
    ] as const)(
      "if a schema that makes %s refuses the body of a begun run, that is %s",
      async (_, status, make) => {
        let isStrict = false;
        const body = v.pipe(
          v.custom(() => !isStrict),
          v.transform((): unknown => make()),
        );
        const strict = queue("strict", { body }).workflow((run) => run.sleep("wait", "2h"));
        const one = await app(host, () => {}, { others: () => [strict] });
        await one.jobs.enqueue(strict, 1, { id: "s" });
        await one.after();
        isStrict = true;
        await one.after("2h");
        expect((await one.jobs.find(strict, "s"))?.run?.status).toBe(status);
      },
    );
  });

  const order =
    (ship: () => unknown) =>
    async (run: Run, { see }: Tools) => {
      for (const name of ["reserve", "charge"])
        await run.step(name, () => see(name), { undo: (value) => see(`undo ${value}`) });
      await run.waitFor("packed", { timeout: "1h" });
      await run.step("ship", ship, ONCE);
    };
  const UNDONE = ["reserve", "charge", "undo charge", "undo reserve"];

  describe("8: every run ends, and leaves a record", () => {
    test.each([
      ["failed", "failed", {}],
      ["cancelled", "cancelled", {}],
      ["deadline", "failed", { deadline: "30m" }],
    ] as const)("%s: undos run in reverse, and onFailure gets one job", async (reason, status, options) => {
      const one = await app(host, order(fail), options);
      await one.after();
      if (reason === "cancelled") expect(await one.jobs.cancel(one.runs, "r")).toBe("delayed");
      await one.after("1h");
      expect([(await one.after("6d")).run?.status, one.seen]).toEqual([status, UNDONE]);
      expect(one.failures).toMatchObject([{ queue: "runs", id: "r", reason }]);
      expect((await one.jobs.enqueue(one.runs, null, { id: "r" })).duplicate).toBe(true);
    });

    test("a step in flight beside a failure finishes, and is undone", async () => {
      const one = await app(host, (run, { io, see }) =>
        Promise.all([
          run.step("charge", ({ signal }) => io(1_000, signal).then(() => see("charge")), {
            undo: () => see("refund"),
          }),
          run.step("reserve", () => io(10).then(() => fail()), ONCE),
        ]),
      );
      await one.work(500);
      expect([(await one.after()).state, one.seen]).toEqual(["dead", ["charge", "refund"]]);
    });

    test("a failed undo does not stop the others, and resume repeats only it", async () => {
      let isDown = true;
      const one = await app(
        host,
        async (run, { see }) => {
          await run.step("a", () => {}, { undo: () => see("a") });
          await run.step("b", () => {}, { undo: () => (isDown ? fail("down") : see("b")) });
          throw new PermanentError("no");
        },
        ONCE,
      );
      expect((await one.after()).failure?.message).toStartWith('"undo b" failed: down');
      expect(one.failures).toMatchObject([{ failedUndos: ["b"] }]);
      await expect(one.jobs.restart(one.runs, "r", { from: "b" })).rejects.toThrow(
        '"undo b" has failed. Use resume',
      );
      isDown = false;
      await one.jobs.resume(one.runs, "r");
      expect([(await one.after()).run?.reason, one.seen]).toEqual(['its step "b" was undone', ["a", "b"]]);
    });

    test("a cancel reaches a running step and a child, which undoes its own steps", async () => {
      const child = queue("child");
      const one = await app(
        host,
        (run, { io }) =>
          Promise.all([run.invoke("child", child, null), run.step("slow", (step) => io(1e5, step.signal))]),
        { others: (tools) => [child.workflow((run) => order(fail)(run, tools))] },
      );
      await one.work(20_000, () => one.platform.sleep(500).then(() => one.jobs.cancel(one.runs, "r")));
      expect(one.seen).toEqual(UNDONE);
      await expect(one.jobs.result(one.runs, "r")).rejects.toMatchObject({ code: "job-cancelled" });
    });
  });

  describe("9: resuming is explicit", () => {
    test("a redrive reopens the failed step", async () => {
      let isDown = true;
      const one = await app(host, async (run, { see }) => {
        await run.step("charge", () => see("charge"));
        await run.step("ship", ({ attempt }) => (isDown ? fail() : see(`ship ${attempt}`)), ONCE);
      });
      await one.after();
      isDown = false;
      expect(await one.jobs.runNow(one.runs, "r")).toBe("dead");
      expect([(await one.after()).state, one.seen]).toEqual(["done", ["charge", "ship 1"]]);
    });

    test("a redrive of a parent redrives its child, whose steps do not repeat", async () => {
      let isDown = true;
      const child = queue("child");
      const one = await app(host, (run) => run.invoke("child", child, null), {
        others: ({ see }) => [
          child.workflow(async (run) => {
            await run.step("charge", () => see("charge"));
            return run.step("ship", () => (isDown ? fail() : "shipped"), ONCE);
          }),
        ],
      });
      await one.after();
      isDown = false;
      await one.jobs.resume(one.runs, "r");
      expect([(await one.after()).result, one.seen]).toEqual(["shipped", ["charge"]]);
    });

    test.each(["workflow", "handle"] as const)("only its parent redrives a child (%s)", async (kind) => {
      let isDown = true;
      const ships = queue("ships");
      const ship = ({ see }: Tools) => (isDown ? fail() : see("ship"));
      const one = await app(host, (run) => run.invoke("ship", ships, null), {
        others: (tools) => [
          kind === "handle"
            ? ships.handle(() => ship(tools), ONCE)
            : ships.workflow((run) => run.step("ship", () => ship(tools)), ONCE),
        ],
      });
      const raw = one.broker.queue("ships", { leaseMs: 1_000, requestTimeoutMs: 100, dedupeWindowMs: 0 });
      await raw.open();
      await one.after();
      await one.jobs.resume(one.runs, "r");
      await one.after();
      isDown = false;
      expect(await raw.redrive!({ limit: 10 })).toBe(1);
      await one.after();
      expect(one.seen).toEqual([]);
      expect((await raw.peek!("dead", 1))[0]?.error).toContain("only its parent, run r of queue runs");
      await one.jobs.resume(one.runs, "r");
      expect([(await one.after()).result, one.seen]).toEqual(["ship", ["ship"]]);
    });

    test("a refunded order is not shipped by any redrive", async () => {
      let isDown = true;
      const one = await app(host, async (run, { see }) => {
        await run
          .step("ship", () => (isDown ? fail() : see("ship")), ONCE)
          .catch(async (cause) => {
            await run.step("refund", () => see("refund"));
            throw new PermanentError("rolled back", { cause });
          });
      });
      await one.after();
      isDown = false;
      const why = 'it started "refund" after "ship" had failed';
      await expect(one.jobs.runNow(one.runs, "r")).rejects.toThrow(why);
      const raw = one.broker.queue("runs", { leaseMs: 1_000, requestTimeoutMs: 100, dedupeWindowMs: 0 });
      await raw.open();
      expect(await raw.redrive!({ limit: 10 })).toBe(1);
      expect(await one.after()).toMatchObject({ state: "dead", run: { reason: why } });
      expect([one.seen, one.failures.length]).toEqual([["refund"], 1]);
    });

    test("a restart begins no later than the first undone step", async () => {
      const one = await app(host, order(fail));
      await one.jobs.signal(one.runs, "r", "packed");
      await one.after();
      one.deploy(order(() => one.seen.push("ship")));
      await expect(one.jobs.restart(one.runs, "r", { from: "ship" })).rejects.toThrow('"reserve" was undone');
      await expect(one.jobs.restart(one.runs, "r", { from: "shop" })).rejects.toThrow('Did you mean "ship"');
      await one.jobs.restart(one.runs, "r", { from: "reserve" });
      expect((await one.after()).waitingFor).toMatchObject([{ name: "packed" }]);
      expect(await one.jobs.signal(one.runs, "r", "packed")).toBe("delivered");
      expect([(await one.after()).state, one.seen]).toEqual([
        "done",
        [...UNDONE, "reserve", "charge", "ship"],
      ]);
    });
  });
});
