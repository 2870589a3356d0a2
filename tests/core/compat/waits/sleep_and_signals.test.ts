import { describe, expect, test } from "bun:test";
import { type Job, jobFor, TooLargeError, UnknownJobError } from "../../../../src/mod.ts";
import { drain } from "../../../support/parts.ts";
import { noStrayRejections } from "../../../support/world.ts";
import { fail, failOnce } from "../steps/run.ts";
import { children, flow, HOSTS, parents } from "./flow.ts";

noStrayRejections();

describe.each([...HOSTS])("in a %s", (host) => {
  test("a sleep holds no slot, costs no attempt, outlives expiry, and runs no catch or finally", async () => {
    const { after, seen, producer, platform } = await flow(
      host,
      async (job, { see }) => {
        if (job.id !== "p") return void see("other");
        try {
          await job.sleep("nap", "3d");
          await job.sleep("nap", new Date(job.enqueuedAt + 5 * 86_400_000));
        } catch {
          see("caught");
        } finally {
          see("finally");
        }
      },
      { job: { expiresMs: 1_000 } },
    );
    const until = platform.wallNow() + 3 * 86_400_000;
    await producer.enqueue(parents, null);
    expect(await after()).toMatchObject({ attempts: 0, waitingFor: [{ kind: "sleep", name: "nap", until }] });
    expect([(await after("4d"))?.state, seen]).toEqual(["delayed", ["other"]]);
    expect(await after("1d")).toMatchObject({ state: "done", attempts: 1 });
    expect(seen).toEqual(["other", "finally"]);
  });

  test("runNow ends only the wait that is due first", async () => {
    const { after, producer } = await flow(host, async (job) => {
      await job.sleep("long", "3d");
      await job.sleep("short", "1d");
    });
    await after();
    await producer.runNow(parents, "p");
    expect((await after())?.waitingFor).toMatchObject([{ name: "short" }]);
  });

  test("signals count early, during a step and while the job waits, and the first value wins", async () => {
    const { after, signal } = await flow(host, async (job): Promise<unknown> => {
      await job.step("send", () => signal("während|x", 0));
      return [
        await job.waitFor("early"),
        await job.waitFor("während|x", { timeout: 0 }),
        await job.waitFor("late"),
      ];
    });
    expect([await signal("early", null), await signal("early", 2)]).toEqual(["delivered", "repeated"]);
    expect((await after())?.signals).toEqual({ early: null, "während|x": 0 });
    expect((await after("400d"))?.waitingFor).toEqual([{ kind: "signal", name: "late" }]);
    await signal("late");
    expect((await after())?.result).toEqual([null, 0, true]);
    expect(await signal("late")).toBe("ended");
  });

  test("a timeout stays one, and the next wait gets the late signal", async () => {
    const { after, signal } = await flow(host, async (job) => {
      let reminders = 0;
      while (!(await job.waitFor("paid", { timeout: "1d" }))) reminders += 1;
      return reminders;
    });
    for (const pause of ["0s", "1d", "1d"]) await after(pause);
    await signal("paid");
    expect((await after("9d"))?.result).toBe(2);
  });

  test.each([
    ["the timeout", 3_000, undefined],
    ["a signal before the timeout", 100, "stop"],
  ])("%s wins a race against a running step", async (_, signalMs, expected) => {
    const { after, signal, seen } = await flow(host, async (job, { io, see }): Promise<void> => {
      const slow = job.step("slow", async () => {
        await io(signalMs);
        await signal("stop", "stop");
        await io(3_000);
        return see("step");
      });
      const winner = await Promise.race([slow, job.waitFor("stop", { timeout: 200 })]);
      await job.step("remind", () => see("reminder"));
      await job.sleep("nap", "10s");
      see(winner);
    });
    expect([(await after())?.state, seen]).toEqual(["done", ["reminder", "step", expected]]);
  });

  test("a job that is done has no failure, but shows those of earlier attempts", async () => {
    const { after } = await flow(host, failOnce, { maxAttempts: 2 });
    const job = await after();
    expect(job).toMatchObject({ state: "done", failures: [{ attempt: 1, message: "Error: down" }] });
    expect(job).not.toHaveProperty("failure");
  });

  test("the signal that came first wins a race, also in replays", async () => {
    const { after, signal } = await flow(host, async (job) => {
      const winner = await Promise.race([job.sleep("s", "1h"), job.waitFor("a"), job.waitFor("b")]);
      await job.sleep("then", "1d");
      return winner;
    });
    await after();
    for (const name of ["b", "a"]) await signal(name, name);
    await after("2h");
    expect((await after("1d"))?.result).toBe("b");
  });

  const races: [string, number, (job: Job) => Promise<unknown>][] = [
    ["plain", 20_000, (job) => Promise.race([job.waitFor("x"), job.sleep("s", "1s")])],
    [
      "chained",
      20_000,
      (job) => Promise.any([job.waitFor("x").then(() => 1), job.sleep("s", "1s").then(() => 2)]),
    ],
    ["step's", 20_000, (job) => Promise.race([job.sleep("s", "1d"), job.step("fast", () => 1)])],
    ["wrapped", 900, (job) => Promise.race([(async () => await job.waitFor("x"))(), job.sleep("s", "1s")])],
  ];
  test.each(races)("the loser of a %s race does not suspend the work after it", async (_, ms, race) => {
    const { after, seen } = await flow(host, async (job, { io, see }) => {
      await race(job);
      await io(see(ms));
    });
    expect([(await after())?.state, seen]).toEqual(["done", [ms]]);
  });

  test("a wait begins only when it is awaited, and after parallel steps", async () => {
    const { after, seen, logs } = await flow(host, async (job, { io, see }) => {
      const answer = job.waitFor("answer");
      await io(5_000);
      await Promise.all([answer, job.step("ask", () => io(5_000).then(() => see("asked")))]);
    });
    expect([(await after())?.state, seen, logs]).toEqual(["delayed", ["asked"], []]);
  });

  test("a branch that was busy outside of steps wakes its job", async () => {
    const { after, seen } = await flow(host, (job, { io, see }) =>
      Promise.all([job.waitFor("answer"), io(300).then(() => job.step("ask", () => see("asked")))]),
    );
    expect([(await after())?.state, seen]).toEqual(["delayed", ["asked"]]);
  });

  test("follow-ups go out once, when the job begins to wait", async () => {
    const ids = new Set<string>();
    const { after, seen } = await flow(
      host,
      async (job) => {
        ids.add(await job.enqueue(children, 1));
        await job.sleep("nap", "1h");
        await job.step("mail", () => job.enqueue(children, 2));
        await job.enqueue(children, 3);
        failOnce(job);
        await job.sleep("nap", "1h");
        await job.enqueue(children, 4);
      },
      { maxAttempts: 2, child: (job, { see }) => see(job.body) },
    );
    for (const expected of [[1], [1, 2, 3], [1, 2, 3, 4]]) {
      await after("1h");
      expect(seen).toEqual(expected);
    }
    expect(ids.size).toBe(1);
  });

  test("slow work after a wrapped race does not strand the job", async () => {
    const { after } = await flow(host, async (job, { io }) => {
      await Promise.race([(async () => await job.waitFor("x"))(), job.sleep("s", "1s")]);
      await io(10_000);
    });
    expect((await after())?.state).toBe("done");
  });

  test("notes do not repeat with each wake-up", async () => {
    const { after } = await flow(host, async (job) => {
      for (const text of ["a", "b", "b"]) {
        job.note(text);
        await job.sleep("nap", "1s");
      }
    });
    expect((await after())?.notes.map(({ text }) => text)).toEqual(["a", "b", "b"]);
  });

  test("an outer group waits for the groups that a member starts before a wait", async () => {
    const start = (job: Job, body: number, delayMs: number) =>
      job.enqueueMany(children, [{ body, delayMs }], { whenDone: jobFor(children, body + 1) });
    const { after, seen } = await flow(host, (job) => start(job, 1, 0), {
      async child(job, { see }) {
        if (job.body > 1) return see(job.body);
        await start(job, 10, 5_000);
        await job.step("start", () => start(job, 20, 6_000));
        await job.sleep("nap", "1s");
        return 0;
      },
    });
    await after();
    expect(seen).toEqual([10, 11, 20, 21, 2]);
  });

  test("around ends with each run", async () => {
    let open = 0;
    const { after } = await flow(host, (job) => job.sleep("nap", "1h").then(() => 7), {
      around: async (next) => {
        open += 1;
        return next().finally(() => open--);
      },
    });
    expect([(await after())?.state, open, (await after("1h"))?.result]).toEqual(["delayed", 0, 7]);
  });

  test("steps have attempts of their own, and the last failure ends the job", async () => {
    const { after, seen, producer } = await flow(
      host,
      async (job, { see }): Promise<void> => {
        for (const name of ["a", "b"])
          await job.step(name, () => seen.indexOf(see(name)) === seen.length - 1 && fail(), {
            maxAttempts: 2,
          });
        await job.step("c", () => see("c") && fail(), { maxAttempts: 2, backoff: () => 3_600_000 });
      },
      { maxAttempts: 5 },
    );
    expect(await after()).toMatchObject({ attempts: 0, waitingFor: [{ kind: "retry", name: "c" }] });
    expect([(await after("1h"))?.state, seen.join("")]).toEqual(["dead", "aabbcc"]);
    await producer.runNow(parents, "p");
    expect([(await after())?.state, seen.join("")]).toEqual(["delayed", "aabbccc"]);
  });

  test("a step whose failure the handler has outlived does not run with each wake-up", async () => {
    const { after, seen } = await flow(host, (job, { see }) =>
      Promise.allSettled([job.sleep("nap", "1h"), job.step("a", () => see("a") && fail())]),
    );
    await after();
    expect([(await after("1h"))?.state, seen]).toEqual(["done", ["a"]]);
  });
});

const mistakes: [string, (job: Job) => Promise<unknown>][] = [
  ["a number and a unit", (job) => job.sleep("nap", "3 dayz")],
  ["at most 20 years", (job) => job.sleep("nap", Date.now())],
  ["valid Date", (job) => job.sleep("nap", new Date("soon"))],
  ["first argument", (job) => job.sleep(5 as never, undefined as never)],
  ["timeoutMs", (job) => job.waitFor("x", { timeoutMs: 5 } as never)],
  [
    "inside a step",
    (job) => job.step("outer", () => job.sleep("nap", "1d")).catch(() => job.sleep("nap", 1)),
  ],
  ["arrives only once", (job) => job.waitFor("x").then(() => job.waitFor("x"))],
  ["a child gets a new id", (job) => job.invoke("c", children, 1, { id: "c" } as never)],
];
test.each(mistakes)("a mistake cannot be caught, and the dead letter says: %s", async (message, call) => {
  const { after, signal, seen } = await flow("worker", (job, { see }) => call(job).catch(see), {
    maxAttempts: 5,
  });
  await signal("x");
  const job = await after();
  expect([job?.state, job?.attempts, seen]).toEqual(["dead", 1, []]);
  expect(job?.failure?.message).toContain(message);
});

test("a sleep after the drain's end is not skipped, and waiting does not count as a failure", async () => {
  const { worker, broker, platform, seen, find } = await flow(
    "cron",
    async (job, { see }) => {
      if (job.deadline < Infinity)
        await new Promise((resolve) => job.signal.addEventListener("abort", resolve));
      await job.sleep("nap", "1d").catch(() => {});
      see("too early");
    },
    { maxAttempts: 5, backoff: () => 0 },
  );
  await platform.run(drain(worker, { broker, platform, budget: { maxMs: 5_000 } }));
  expect(await platform.run(drain(worker, { broker, platform }))).toMatchObject({ retried: 0, released: 1 });
  expect([(await find())?.waitingFor?.length, seen]).toEqual([1, []]);
});

test("a signal that cannot be kept is refused", async () => {
  const { signal, producer } = await flow("worker", () => {});
  await expect(producer.signal(parents, "other", "x")).rejects.toThrow(UnknownJobError);
  await expect(signal("x", "x".repeat(64_000))).rejects.toThrow(TooLargeError);
  await expect(signal("x", new Map())).rejects.toThrow("instance of Map");
  await expect(signal("")).rejects.toThrow("name");
  for (const name of "abcd") await signal(name, "x".repeat(60_000));
  await expect(signal("e", "x".repeat(60_000))).rejects.toThrow("the job's signals");
});

test("info lines that a handler repeats on its way back to a wait become debug lines", async () => {
  const lines: string[] = [];
  const one = await flow("worker", async (job) => {
    job.log.info("top");
    await job.step("a", () => job.log.info("in a"));
    job.log.info("between");
    await job.sleep("rest", "1h");
    job.log.info("after");
  });
  const log = (level: string, message: string) => void lines.push(`${level} ${message}`);
  const deps = { broker: one.broker, platform: one.platform };
  for (const _ of [1, 2]) {
    await one.platform.run(drain({ ...one.worker, log }, deps));
    await one.platform.pass(3_600_000);
  }
  expect(lines).toEqual([
    "info top",
    "info in a",
    "info between",
    "debug top",
    "debug between",
    "info after",
  ]);
});
