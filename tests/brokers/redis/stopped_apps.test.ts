/**
 * Stops a script before each write of a small app in turn. The app either goes on, or dies and is replaced by
 * another, which repeats the call that got no answer.
 */
import { afterAll, afterEach, expect, setSystemTime, test } from "bun:test";
import {
  createJobs,
  every,
  type Jobs,
  type JobsOptions,
  jobFor,
  queue,
  schedules,
} from "../../../runtimes/app/mod.ts";
import { passRedisTime } from "../../support/redis_clock.ts";
import { redisForFile } from "../../support/redis_fixture.ts";
import { StopTally, stopsAmong } from "../../support/redis_stops.ts";
import { upstashForFile } from "../../support/upstash_model.ts";

const upstash = upstashForFile(redisForFile());
const tally = new StopTally();
afterAll(() => console.log(String(tally)));
afterEach(() => setSystemTime());

/** Longer than a lease. */
const ROUND_MS = 10 * 60_000;
const ABC = ["a", "b", "c"];
let ran: string[] = [];
const log = (text: string) => void ran.push(text);

const plain = queue<string>("plain").handle(({ body }) => log(body));
const ordered = queue<string>("ordered").handle(({ body }) => log(body), {
  limits: { perKey: { ordered: true } },
});
const members = queue<string>("members").handle((job) => log(job.body) ?? job.enqueue(plain, "next"));
const totals = queue<null>("totals").handle(({ group }) =>
  log(`${group?.done} done: ${ABC.filter((one) => ran.includes(one))}`),
);
const orders = queue<number>("orders").workflow(async (run) => {
  await run.step("charge", () => log("charge") ?? "x".repeat(run.body), { undo: () => log("refund") });
  const review = await run.waitFor("review", { timeout: "30 days" });
  await run.step("thank", () => log(`thank ${review}`));
});
const parents = queue<null>("parents").workflow(async (run) => {
  await run.invoke("order", orders, 1);
  await run.step("end", () => log("parent"));
});
const chats = queue<null>("chats").workflow(async (run) => {
  for (const name of ["first", "second"]) {
    const text = await run.receive<string>("text", { timeout: "30 days" });
    await run.step(name, () => {
      run.write(String(text).repeat(9_000));
      log(`${name} ${text}`);
    });
  }
});

type Call = (jobs: Jobs) => Promise<unknown>;
/** Drains until nothing is ready or running, and lets leases expire meanwhile. */
const WORK = "work";
interface App extends Pick<JobsOptions, "schedules"> {
  readonly queues: NonNullable<JobsOptions["queues"]>;
  readonly calls: readonly (Call | typeof WORK)[];
  readonly expected: readonly string[];
  readonly isUnordered?: boolean;
}

const order = (bytes: number): App => ({
  queues: [orders],
  calls: [
    (jobs) => jobs.enqueue(orders, bytes, { id: "o" }),
    WORK,
    (jobs) => jobs.signal(orders, "o", "review", "good"),
  ],
  expected: ["charge", "thank good"],
});
const family = (call: Call, expected: string[]): App => ({
  queues: [parents, orders],
  calls: [(jobs) => jobs.enqueue(parents, null, { id: "p" }), WORK, call],
  expected,
});

const APPS: Record<string, App> = {
  ids: {
    queues: [plain],
    calls: ABC.map((id) => (jobs) => jobs.enqueue(plain, id, { id })),
    expected: ABC,
    isUnordered: true,
  },
  "an ordered key": {
    queues: [ordered],
    calls: [
      (jobs) =>
        jobs.enqueueMany(
          ordered,
          ABC.map((body) => ({ body, key: "k" })),
        ),
    ],
    expected: ABC,
  },
  "a group over three queues": {
    queues: [members, plain, totals],
    calls: [
      (jobs) => jobs.enqueueMany(members, [{ body: "a" }, { body: "b" }], { whenDone: jobFor(totals, null) }),
    ],
    expected: ["2 done: a,b", "a", "b", "next"],
    isUnordered: true,
  },
  "a run with a signal": order(1),
  "a run with a long journal": order(3_000),
  "a child in another queue": family(
    async (jobs) => {
      const [child] = (await jobs.peek(orders, { state: "delayed" })).jobs;
      if (child) await jobs.signal(orders, child.id, "review", "good");
    },
    ["charge", "thank good", "parent"],
  ),
  "a cancelled family": family((jobs) => jobs.cancel(parents, "p"), ["charge", "refund"]),
  "messages and a stream": {
    queues: [chats],
    calls: [
      (jobs) => jobs.send(chats, "c", "text", "a", { id: "1", start: { body: null } }),
      WORK,
      (jobs) => jobs.send(chats, "c", "text", "b", { id: "2" }),
    ],
    expected: ["first a", "second b"],
  },
  "a schedule": {
    queues: [plain],
    schedules: schedules(every("tick", "1 day", plain, "tick")),
    calls: [
      WORK,
      WORK,
      ...[1, 2].flatMap(
        (day) => [() => pass(86_400_000), WORK, WORK, async () => log(`day ${day} ${ran.at(-1)}`)] as const,
      ),
    ],
    expected: ["tick", "day 1 tick", "day 2 tick"],
  },
};

let clock = 0;
async function pass(ms: number) {
  clock += ms;
  setSystemTime(clock);
  await passRedisTime({ command: (...args) => upstash.send(...args.map(String)).then(() => null) }, ms);
}

async function play({ calls, isUnordered, expected: _, ...options }: App, nth: number, dies: boolean) {
  await upstash.send("FLUSHALL");
  ran = [];
  clock = Date.UTC(2100, 0, 1, 1);
  setSystemTime(clock);
  const token = crypto.randomUUID();
  const [first, second] = [token, "second"].map((one) =>
    createJobs({ ...options, broker: () => upstash.connect({ token: one }), log() {} }),
  ) as [Jobs, Jobs];
  let jobs = first;
  let stops = 0;
  upstash.onStop = () => {
    stops += 1;
    if (!dies) return;
    upstash.cutOff(token);
    jobs = second;
  };
  async function insisting<T>(call: (jobs: Jobs) => Promise<T>): Promise<T> {
    const before = stops;
    return await call(jobs).catch((error) => (stops > before ? call(jobs) : Promise.reject(error)));
  }
  const counts = () => insisting((app) => Promise.all(options.queues.map((one) => app.counts(one.queue))));

  upstash.refuse({ kind: "stop", nth });
  for (const call of [...calls, WORK] as const) {
    if (call !== WORK) await insisting(call);
    for (let round = 0, leastRounds = 0; call === WORK && round < 9; round++) {
      const before = stops;
      await insisting((app) => app.drain({ budget: { maxWait: 0 } }));
      const isQuiet = (await counts()).every(({ ready, running }) => ready + running === 0);
      // After a stop, a lease has to expire, and then the delay of a retry.
      if (stops > before) leastRounds = round + 2;
      if (isQuiet && round >= leastRounds) break;
      await pass(ROUND_MS);
    }
  }
  const { writes } = upstash;
  upstash.refuse(undefined);
  const left = (await counts()).map(
    ({ ready, delayed, running, failed }) => ready + delayed + running + failed,
  );
  const runs = (await jobs.list()).runs.map(({ state }) => state).sort();
  await Promise.all([first.close(), second.close()]);
  const firsts = [...new Set(isUnordered ? ran.toSorted() : ran)];
  return { writes, ran, stops, outcome: { ran: firsts, left, runs } };
}

test.each(Object.entries(APPS))(
  "no stop harms %s",
  async (_, app) => {
    const whole = await play(app, 0, false);
    expect(whole.outcome).toMatchObject({ ran: app.expected, left: app.queues.map(() => 0) });
    for (const { nth, dies } of stopsAmong(whole.writes, 3)) {
      const stopped = await play(app, nth, dies);
      expect({ nth, dies, ...stopped.outcome }).toEqual({ nth, dies, ...whole.outcome });
      if (stopped.stops > 0) tally.add(stopped.ran, whole.ran);
    }
  },
  900_000,
);
