/** `testJobs` replays after each step, and prints warnings. */
// biome-ignore-all lint/suspicious/noAssignInExpressions: the steps are there to make these writes
import { afterEach, describe, expect, mock, spyOn, test } from "bun:test";
import { createJobs, type JobsOptions, PermanentError, queue, type Run } from "../../../runtimes/app/mod.ts";
import { type TestJobsOptions, testJobs } from "../../../runtimes/testing.ts";
import { setTotal } from "./imported_writer.ts";

afterEach(() => mock.restore());

async function play(
  fn: (run: Run) => unknown,
  options: TestJobsOptions = {},
  own: JobsOptions = { log() {} },
) {
  const runs = queue("runs").workflow(fn);
  await using app = testJobs(createJobs({ queues: [runs], ...own }), options);
  await app.enqueue(runs, { items: [1, 2, 3] });
  return (await app.run())[0]!;
}

/** Each has a step write 5, and returns a function that reads the value. */
const FORMS: Record<string, (run: Run) => Promise<() => unknown>> = {
  async direct(run) {
    let total = 0;
    await run.step("count", () => void (total = 5));
    return () => total;
  },
  async array(run) {
    const totals: number[] = [];
    await run.step("count", () => void totals.push(5));
    return () => totals[0];
  },
  async field(run) {
    const state = { total: 0 };
    await run.step("count", () => void (state.total = 5));
    return () => state.total;
  },
  async Map(run) {
    const totals = new Map<string, number>();
    await run.step("count", () => void totals.set("a", 5));
    return () => totals.get("a");
  },
  async alias(run) {
    const state = { total: 0 };
    await run.step("count", () => {
      const alias = state;
      alias.total = 5;
    });
    return () => state.total;
  },
  async "inner function"(run) {
    let total = 0;
    const set = (value: number) => void (total = value);
    await run.step("count", () => set(5));
    return () => total;
  },
  async "imported function"(run) {
    const state = { total: 0 };
    await run.step("count", () => setTotal(state, 5));
    return () => state.total;
  },
  async "class field"(run) {
    const counter = new (class {
      total = 0;
      count = () => run.step("count", () => void (this.total = 5));
    })();
    await counter.count();
    return () => counter.total;
  },
  async "named step"(run) {
    let total = 0;
    function count() {
      total = 5;
    }
    await run.step("count", count);
    return () => total;
  },
  async "sub-workflow"(run) {
    const state = { total: 0 };
    const count = (own: Run, into: typeof state) => own.step("count", () => void (into.total = 5));
    await count(run, state);
    return () => state.total;
  },
};

/** Each returns 5 if the value has arrived. */
const USES: Record<string, (run: Run, read: () => unknown) => unknown> = {
  "the result": (_, read) => read(),
  "a branch": (run, read) => (read() === 5 ? run.step("large", () => 5) : run.step("small", () => 0)),
  "a later step": (run, read) => run.step("send", () => read()),
};

/** The forms that Eddy finds in the source of a workflow. */
const KNOWN = {
  async direct(run) {
    let total = 0;
    await run.step("count", () => void (total = 5));
    return total;
  },
  async body(run) {
    await run.step("count", () => void (run.body.total = 5));
    return run.body.total;
  },
};

test.each(Object.entries(KNOWN))(
  "a known write (%s) blocks the run, unless replays are off",
  async (_, fn) => {
    await expect(play(fn)).rejects.toThrow('is blocked. Step "count" changes the variable');
    expect((await play(fn, { replayAfterSteps: false })).result).toBe(5);
  },
);

describe.each(Object.entries(FORMS))("a lost write (%s)", (_, write) => {
  test.each(Object.entries(USES))("fails a test of %s, unless replays are off", async (_, use) => {
    for (const sleeps of [false, true]) {
      const fn = async (run: Run) => {
        if (sleeps) await run.sleep("before", "1h");
        return use(run, await write(run));
      };
      const [replayed, plain] = [await play(fn), await play(fn, { replayAfterSteps: false })];
      expect([replayed.state, replayed.result === 5, plain.result]).toEqual(["done", false, 5]);
    }
  });
});

test.each<[string, (run: Run) => Promise<unknown>]>([
  ["parallel steps", (run) => Promise.all([1, 2].map((n) => run.step(`part ${n}`, () => n)))],
  [
    "a long loop",
    async (run) => {
      for (let n = 0; n < 300; n++) await run.step(`part ${n}`, () => n);
    },
  ],
])("a write is also lost after %s, and a loop is not replayed at each turn", async (_, before) => {
  let starts = 0;
  const { result } = await play(async (run) => {
    starts += 1;
    await before(run);
    return (await FORMS.direct!(run))();
  });
  expect(result).toBe(0);
  expect(starts).toBeLessThanOrEqual(52);
});

test("a write to the body is lost, and so is one that an undo reads", async () => {
  const seen: unknown[] = [];
  await play(async (run) => {
    let id = "none";
    const book = () => void (id = Object(run.body).id = "b_1");
    await run.step("book", () => book(), { undo: () => seen.push(id) });
    throw new Error(String(seen.push(Object(run.body).id)));
  });
  expect(seen).toEqual([undefined, "none"]);
});

const fails = () => Promise.reject(new PermanentError("no"));

test.each<[string, (run: Run, see: (value: unknown) => void) => unknown]>([
  [
    "takes its body apart, and sums up",
    async (run) => {
      const { items } = run.body as { items: number[] };
      let sum = 0;
      while (items.length > 0) {
        const item = items.shift() as number;
        sum += await run.step(`add ${item}`, () => item);
      }
      return sum;
    },
  ],
  [
    "changes a step's value",
    async (run) => {
      const list = await run.step("list", () => [1]);
      list.push(await run.step("more", () => 2));
      return run.step("all", () => list);
    },
  ],
  [
    "logs, writes, retries and sleeps",
    async (run, see) => {
      run.log.info("begins");
      run.write("a");
      await run.step(
        "flaky",
        ({ attempt }) => see(attempt) ?? (attempt < 3 && Promise.reject(new Error("no"))),
      );
      run.log.info("goes on");
      await run.sleep("rest", "1h");
      await run.step("last", () => run.log.info("in a step"));
    },
  ],
  [
    "catches a failure, and races",
    async (run, see) => {
      await run.step("fails", fails).catch(() => run.step("instead", () => see("instead")));
      return run.race({ fast: run.step("fast", () => 1), never: run.waitFor("never") });
    },
  ],
  [
    "is undone, with a value that cannot be stored",
    async (run, see) => {
      await run.step("a", () => "a", { undo: see });
      await run.step("b", () => Symbol.for("b"), { undo: see });
    },
  ],
  ["continues", async (run) => ((await run.step("a", () => run.body)) === 1 ? "next" : run.continue(1))],
])("the test of a right workflow sees no difference: it %s", async (_, fn) => {
  const observe = async (replayAfterSteps: boolean) => {
    const seen: unknown[] = [];
    const see = (value: unknown) => void seen.push(value);
    const { state, result, attempts, run } = await play(
      (run) => fn(run, see),
      { replayAfterSteps },
      {
        log: (_, message) => see(message),
        on: ({ type }) => (type === "started" || type === "finished") && see(type),
        around: (next) => see("around") ?? next(),
        context: () => see("context") ?? { [Symbol.dispose]: () => see("disposed") },
      },
    );
    const calls = run?.calls?.map(({ name, state, value, attempts }) => [name, state, value, attempts]);
    return { state, result, attempts, calls, log: run?.log?.map(({ text }) => text), seen };
  };
  expect(await observe(true)).toEqual(await observe(false));
});

test("warnings are printed, but neither failed attempts nor the lines of an app with its own log", async () => {
  const lines: string[] = [];
  for (const level of ["debug", "info", "warn", "error"] as const)
    spyOn(console, level).mockImplementation((line) => void lines.push(JSON.parse(line).message));
  await play(async (run) => void run.waitFor("dropped"));
  await play(
    async (run) => {
      run.log.warn("nothing to count");
      run.log.info("counted");
      await run.step("fails", () => Promise.reject(new Error("no")), { maxAttempts: 2 });
    },
    {},
    {},
  );
  expect(lines).toEqual(["nothing to count"]);
});
