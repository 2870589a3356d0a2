/** A function that a worker keeps between wakes, in an app with the options `context` and `headers`. */
import { Database } from "bun:sqlite";
import { describe, expect, setDefaultTimeout, test } from "bun:test";
import { AsyncLocalStorage } from "node:async_hooks";
import { createJobs, type JobsOptions, queue } from "../../../runtimes/app/mod.ts";
import type { Run, Step, WorkflowOptions } from "../../../src/mod.ts";
import { until } from "../../support/until.ts";
import { fail } from "./app.ts";

setDefaultTimeout(60_000);

const request = new AsyncLocalStorage<string>();
let apps = 0;

/** Its runs have waited ten times before `fn` begins. Then they wait for messages named "next". */
async function start(fn: (run: Run) => unknown, context: JobsOptions["context"], own: WorkflowOptions = {}) {
  const calls: Record<string, number> = {};
  const mails: string[] = [];
  const mailer = queue<string>(`kept-mails-${++apps}`).handle(
    (job) => void mails.push(`${job.body} ${job.headers.tenant}`),
  );
  const runs = queue(`kept-${apps}`).workflow(
    async (run) => {
      calls[run.id] = (calls[run.id] ?? 0) + 1;
      for (let n = 0; n < 10; n++) await run.sleep("warm up", 0);
      return fn(run);
    },
    { maxAttempts: 2, backoff: () => 1, ...own },
  );
  const headers = () => ({ tenant: request.getStore() });
  const options = { broker: "memory:", queues: [runs, mailer], context, headers, log() {} };
  const jobs = createJobs(options);
  const find = async (id: string) => (await jobs.find(runs, id))?.run;
  const reaches = (id: string, status: string) =>
    until(`${id} is ${status}`, async () => (await find(id))?.status === status);
  const rests = (id: string) =>
    until(`${id} waits for a message`, async () => {
      const job = await jobs.find(runs, id);
      const isOpen = job?.run?.calls?.at(-1)?.kind === "message" && !job.run.inbox?.length;
      return isOpen && job.state === "delayed" && job.run?.status === "waiting";
    });
  /** Starts a run of the tenant with this name. */
  const begin = async (id: string) => {
    await request.run(id, () => jobs.enqueue(runs, null, { id, ...(own.limits?.perKey && { key: id }) }));
    await rests(id);
  };
  /** Wakes runs from another tenant's request, and returns how many of them were replayed. */
  const wake = async (...ids: string[]) => {
    const before = { ...calls };
    await request.run("stranger", () => Promise.all(ids.map((id) => jobs.send(runs, id, "next", 1))));
    await Promise.all(ids.map(rests));
    return ids.filter((id) => calls[id] !== before[id]).length;
  };
  await jobs.start();
  const tools = { find, reaches, rests, begin, wake, [Symbol.asyncDispose]: () => jobs.close() };
  return { jobs, options, runs, mailer, mails, calls, ...tools };
}
type App = Awaited<ReturnType<typeof start>>;

async function eachWake(run: Run, work: () => unknown): Promise<never> {
  for (;;) {
    await run.receive("next");
    await work();
  }
}

function database(name: string): Database {
  const db = new Database(":memory:");
  db.run(`create table stock as select '${name}' as name, 0 as held`);
  return db;
}
const dbOf = (run: Run): Database => Object(run.context).db;
const read = (db: Database, column: string) => db.query(`select ${column} from stock`).values()[0]?.[0];

describe("tenants", () => {
  test.each<WorkflowOptions>([
    {},
    { limits: { running: 1 } },
    { limits: { rate: { jobs: 1_000, per: "1s" } } },
    { limits: { perKey: { running: 1 } } },
  ])("keep their header and their database when a stranger wakes both, with %j", async (own) => {
    const dbs: Record<string, Database> = { north: database("north"), south: database("south") };
    await using app: App = await start(
      (run) =>
        eachWake(run, async () => {
          const name = await run.step("read", () => read(dbs[run.headers.tenant!]!, "name"));
          await run.invoke("child", app.mailer, `child ${name}`);
          await run.enqueue(app.mailer, `enqueue ${name}`);
          await run.step("step", () => app.jobs.enqueue(app.mailer, `step ${name}`).then(() => {}));
        }),
      undefined,
      own,
    );
    await Promise.all(["north", "south"].map(app.begin));
    expect([await app.wake("north", "south"), await app.wake("south", "north")]).toEqual([0, 0]);
    await until("all mails have run", () => app.mails.length === 12);
    const once = ["child", "enqueue", "step"].flatMap((way) => [`${way} north north`, `${way} south south`]);
    expect(app.mails.sort()).toEqual([...once, ...once].sort());
  });

  test("stay the same through a pause, run.continue, a redrive and a restart", async () => {
    const db = database("north");
    let isBroken = true;
    await using app: App = await start(
      async (run) => {
        await run.step("check", () => run.body !== null && isBroken && fail());
        await run.receive("next");
        await run.enqueue(app.mailer, `round ${run.body ?? 1}`);
        await run.receive("next");
        if (run.body === null) return run.continue(2);
      },
      () => ({ db }),
    );
    const { jobs, runs } = app;
    const round = async () => {
      expect(await app.wake("north")).toBe(0);
      await jobs.send(runs, "north", "next", 1);
    };
    await app.begin("north");
    await request.run("stranger", async () => {
      await jobs.pause(runs, "north");
      await app.reaches("north", "paused");
      await jobs.resume(runs, "north");
      await app.rests("north");
      await round();
      await app.reaches("north", "failed");
      isBroken = false;
      await jobs.redrive(runs, { ids: ["north"] });
      await app.rests("north");
      await round();
      await app.reaches("north", "done");
      await jobs.restart(runs, "north");
      await app.rests("north");
      await round();
    });
    await until("all mails have run", () => app.mails.length === 3);
    expect(app.mails).toEqual([1, 2, 2].map((n) => `round ${n} north`));
  });

  test("see no store that `context` has entered", async () => {
    const entered = new AsyncLocalStorage<string>();
    const db = database("shared");
    const seen: string[] = [];
    await using app = await start(
      (run) => eachWake(run, () => run.step("see", () => seen.push(`${run.id} ${entered.getStore()}`))),
      ({ id }) => {
        if (entered.getStore()) seen.push(`${id} begins with ${entered.getStore()}`);
        entered.enterWith(id);
        return { db };
      },
    );
    const ids = ["north", "south"];
    await Promise.all(ids.map(app.begin));
    expect([await app.wake(...ids), await app.wake(...ids)]).toEqual([0, 0]);
    const once = ["north undefined", "south undefined"];
    expect(seen.sort()).toEqual([...once, ...once].sort());
  });
});

test.each([
  ["the same database", false],
  ["the database that has replaced a closed one", true],
])("the undos of a cancelled run get its tenant and %s", async (_, rotates) => {
  let current = database("north");
  await using app: App = await start(
    (run) => {
      const undo = async () => {
        dbOf(run).run("update stock set held = held - 1");
        await app.jobs.enqueue(app.mailer, "undo");
      };
      return eachWake(run, () =>
        run.step("hold", () => void current.run("update stock set held = held + 1"), { undo }),
      );
    },
    () => ({ db: current }),
  );
  await app.begin("north");
  expect([await app.wake("north"), await app.wake("north"), read(current, "held")]).toEqual([0, 0, 2]);
  if (rotates) {
    using old = current;
    current = Database.deserialize(old.serialize());
  }
  const before = app.calls.north as number;
  await request.run("stranger", () => app.jobs.cancel(app.runs, "north"));
  await app.reaches("north", "cancelled");
  await until("both mails have run", () => app.mails.length === 2);
  expect([read(current, "held"), app.mails, app.calls.north]).toEqual([
    0,
    ["undo north", "undo north"],
    before,
  ]);
});

test("a run goes on in another app's worker, and then in the first again", async () => {
  const seen: unknown[] = [];
  const [first, second] = [database("first"), database("second")];
  await using app = await start(
    (run) => eachWake(run, () => run.step("read", () => seen.push(read(dbOf(run), "name")))),
    () => ({ db: first }),
  );
  await app.begin("north");
  const replays = [await app.wake("north")];
  const other = createJobs({ ...app.options, context: () => ({ db: second }) });
  let worker = await app.jobs.start();
  for (const jobs of [other, app.jobs]) {
    await worker.stop();
    worker = await jobs.start();
    replays.push(await app.wake("north"), await app.wake("north"));
  }
  await other.close();
  expect([replays, seen]).toEqual([
    [0, 1, 1, 1, 1],
    ["first", "second", "second", "first", "first"],
  ]);
});

describe.each([
  ["a step", false],
  ["a function that reads its context outside steps", true],
])("%s gets the database that has replaced a closed one", (_, readsOutside) => {
  type Holder = { db: Database };
  test.each<[string, (holder: Holder) => unknown]>([
    ["a new object", (holder) => ({ pools: { ...holder } })],
    ["a field of a field", (holder) => ({ pools: holder })],
    ["a proxy", (holder) => new Proxy({}, { get: (_, name) => (name === "pools" ? holder : undefined) })],
  ])("from %s", async (_, contextOf) => {
    const holder = { db: database("old") };
    const seen: unknown[] = [];
    await using app = await start(
      (run) => {
        const current = (): Database => Object(run.context).pools.db;
        const db = readsOutside && current();
        return eachWake(run, () =>
          run.step("read", () => seen.push(read(db || current(), "name"))).catch(() => seen.push("closed")),
        );
      },
      () => contextOf(holder),
    );
    await app.begin("north");
    await app.wake("north");
    holder.db.close();
    holder.db = database("new");
    await app.wake("north");
    await app.wake("north");
    expect(seen).toEqual(["old", "new", "new"]);
  });
});

test("what a step adds to a new context lasts for one wake, and a disposer that it adds is called", async () => {
  const db = database("north");
  const seen: unknown[] = [];
  await using app = await start(
    (run) =>
      eachWake(run, () =>
        run.step("open", () => {
          seen.push(Symbol.dispose in Object(run.context));
          Object(run.context)[Symbol.dispose] = () => seen.push("disposed");
        }),
      ),
    () => ({ db }),
  );
  await app.begin("north");
  expect([await app.wake("north"), await app.wake("north")]).toEqual([0, 1]);
  expect(seen).toEqual([false, "disposed", false, "disposed"]);
});

test.each([
  ["throws", 1],
  ["is slow", 0],
])("a context that %s once costs %d replays, and repeats no step", async (how, cost) => {
  const db = database("north");
  let trouble: (() => unknown) | undefined;
  await using app = await start(
    (run) => eachWake(run, () => run.step("hold", () => void db.run("update stock set held = held + 1"))),
    async () => {
      const once = trouble;
      trouble = undefined;
      await once?.();
      return { db };
    },
  );
  await app.begin("north");
  const replays = [await app.wake("north")];
  trouble = how === "throws" ? fail : () => Bun.sleep(1_100);
  replays.push(await app.wake("north"), await app.wake("north"));
  expect([replays, read(db, "held")]).toEqual([[0, cost, 0], 3]);
});

test("the undos of a kept run that is cancelled wait until its context works again", async () => {
  const db = database("north");
  let failures = 0;
  await using app = await start(
    (run) => {
      const undo = () => void dbOf(run).run("update stock set held = held - 1");
      const hold = () => void db.run("update stock set held = held + 1");
      return eachWake(run, () => run.step("hold", hold, { undo }));
    },
    () => (failures-- > 0 ? fail() : { db }),
    { maxAttempts: 3 },
  );
  await app.begin("north");
  expect([await app.wake("north"), read(db, "held")]).toEqual([0, 1]);
  failures = 1;
  await app.jobs.cancel(app.runs, "north");
  await app.reaches("north", "cancelled");
  expect([read(db, "held"), (await app.find("north"))?.notUndone]).toEqual([0, undefined]);
});

test("a step that goes on after it has lost its race does not get the context of a later wake", async () => {
  const [began, resumed, ended] = [0, 1, 2].map(() => Promise.withResolvers<void>());
  const seen: unknown[] = [];
  let contexts = 0;
  await using app = await start(
    async (run) => {
      await run.receive("next");
      const slow = run.step("slow", async () => {
        seen.push(run.context);
        began?.resolve();
        await resumed?.promise;
        seen.push(run.context);
        ended?.resolve();
      });
      await run.race([slow, run.step("fast", () => began?.promise)]);
      await eachWake(run, () =>
        run.step("later", () => {
          resumed?.resolve();
          return ended?.promise;
        }),
      );
    },
    () => ({ connection: ++contexts }),
  );
  await app.begin("north");
  await app.wake("north");
  await app.wake("north");
  expect(seen).toEqual([seen[0], seen[0]]);
});

describe("a step's own context", () => {
  /** Each context notes whether it was disposed. */
  function contexts() {
    let made = 0;
    const uses: { readonly place: string; readonly number: number; readonly isDisposed: boolean }[] = [];
    const create = () => {
      const own = { number: ++made, isDisposed: false };
      return Object.assign(own, { [Symbol.dispose]: () => Object.assign(own, { isDisposed: true }) });
    };
    const use = (place: string, { context }: Step) => void uses.push({ place, ...Object(context) });
    return { create, use, uses };
  }

  test("costs no replay, and is that of each wake, also in a sub-workflow and its undos", async () => {
    const { create, use, uses } = contexts();
    const hold = (run: Run) =>
      run.step("hold", (step) => use("hold", step), { undo: (_, step) => use("undo", step) });
    await using app = await start((run) => eachWake(run, () => hold(run)), create);
    await app.begin("north");
    const before = app.calls.north;
    for (let n = 0; n < 3; n++) await app.wake("north");
    await app.jobs.cancel(app.runs, "north");
    await app.reaches("north", "cancelled");
    expect(app.calls.north).toBe(before!);
    expect(uses.map(({ place }) => place).join()).toBe("hold,hold,hold,undo,undo,undo");
    expect(new Set(uses.map(({ number }) => number)).size).toBe(4);
    expect(uses.filter(({ isDisposed }) => isDisposed)).toEqual([]);
  });

  test("is never disposed under a retry, a loser, or a step that outlasts its timeout and its delivery", async () => {
    const { create, use, uses } = contexts();
    const resumed = Promise.withResolvers<void>();
    const straggle = async (place: string, step: Step) => {
      use(place, step);
      await resumed.promise;
      use(place, step);
    };
    await using app = await start(async (run) => {
      await run.step("flaky", (step) => use("flaky", step) ?? (step.attempt === 1 && fail()));
      await run.race([run.step("loser", (step) => straggle("loser", step)), run.step("winner", () => {})]);
      await run
        .step("slow", (step) => straggle("slow", step), { timeout: 1, maxAttempts: 1 })
        .catch(() => {});
      await eachWake(run, () => run.step("later", (step) => use("later", step)));
    }, create);
    await app.begin("north");
    await app.wake("north");
    resumed.resolve();
    await until("the stragglers have ended", () => uses.length === 7);
    expect(uses.map(({ place }) => place).join()).toBe("flaky,flaky,loser,slow,later,loser,slow");
    expect(uses[4]?.number).toBeGreaterThan(uses[6]?.number as number);
    expect(uses.filter(({ isDisposed }) => isDisposed)).toEqual([]);
  });
});
