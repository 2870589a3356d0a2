/** Tests when a queue's object works, and the time of its alarm, with a simulated clock. */
import { describe, expect, test } from "bun:test";
import { ObjectAlarm } from "../../../runtimes/workers/objects/alarm.ts";
import { ObjectDrains } from "../../../runtimes/workers/objects/drains.ts";
import { gapAfter, goesOn, growingGaps } from "../../../runtimes/workers/objects/gaps.ts";
import type { AlarmStorage } from "../../../runtimes/workers/types.ts";
import type { DrainReport } from "../../../src/mod.ts";

const REPORT: DrainReport = {
  jobs: 1,
  acked: 1,
  retried: 0,
  dead: 0,
  released: 0,
  cancelled: 0,
  lost: 0,
  abandoned: 0,
  requests: 0,
  ms: 1,
  stopped: "empty",
  left: 0,
  leftReady: 0,
  leftDelayed: 0,
  leftHeld: 0,
  nextDueMs: null,
};

/** A storage that supports only the alarm. */
function alarmOf(): { alarm: ObjectAlarm; sets: (number | null)[] } {
  const sets: (number | null)[] = [];
  const storage = {
    setAlarm: async (at: number) => {
      sets.push(at);
    },
    deleteAlarm: async () => {
      sets.push(null);
    },
  } as unknown as AlarmStorage;
  return { alarm: new ObjectAlarm(storage, () => {}, Date.now), sets };
}

interface World {
  now: number;
  due: Map<string, number>;
  drained: string[][];
  failed: number[];
  report: () => Promise<DrainReport>;
}

function worldOf(): { runs: ObjectDrains; world: World; sets: (number | null)[] } {
  const { alarm, sets } = alarmOf();
  const world: World = {
    now: 1_000_000,
    due: new Map(),
    drained: [],
    failed: [],
    report: async () => {
      world.due.clear();
      return REPORT;
    },
  };
  const runs = new ObjectDrains({
    alarm,
    wallNow: () => world.now,
    dueMs: () => world.due,
    drain: async (queues) => {
      world.drained.push([...queues]);
      return await world.report();
    },
    failed: (_error, retryInMs) => world.failed.push(retryInMs),
  });
  return { runs, world, sets };
}

describe("a queue's object", () => {
  test("runs due jobs at once with a backup alarm, and sleeps if there are none", async () => {
    const { runs, world, sets } = worldOf();
    world.due.set("a", 0).set("b", 5_000);
    runs.touched();
    expect(sets).toEqual([world.now + 1_000]);
    await runs.alarmed();
    expect(world.drained).toEqual([["a"]]);
    expect(sets).toEqual([world.now + 1_000, world.now + 1_000, null]);
  });

  test("sets the alarm for jobs that are due later, and never moves it to a later time", () => {
    const { runs, world, sets } = worldOf();
    world.due.set("a", 5_000);
    runs.touched();
    world.due.set("a", 8_000);
    runs.touched();
    world.due.set("b", 2_000);
    runs.touched();
    expect(sets).toEqual([world.now + 5_000, world.now + 2_000]);
    expect(world.drained).toEqual([]);
  });

  test("lets short runs share one alarm, which only moves to an earlier time", async () => {
    const { runs, world, sets } = worldOf();
    const start = world.now;
    const runAt = async (ms: number) => {
      world.now = start + ms;
      world.due.set("a", 0);
      runs.touched();
      await new Promise(setImmediate);
    };
    for (const ms of [0, 2_000, 4_000, 6_000]) await runAt(ms);
    expect(sets.splice(0)).toEqual([start + 1_000, null, start + 12_000]);
    world.report = async () => {
      world.due.set("a", 3_000);
      return REPORT;
    };
    await runAt(8_000);
    expect(sets.splice(0)).toEqual([start + 11_000]);
    world.due.clear();
    await runs.alarmed();
    expect(sets).toEqual([]);
    await runAt(18_000);
    expect(sets).toEqual([start + 19_000, start + 21_000]);
  });

  test("calls for the alarm when a run that shares one lasts, and does not share the next", async () => {
    const { runs, world, sets } = worldOf();
    const short = world.report;
    const begin = () => {
      world.due.set("a", 0);
      runs.touched();
      return new Promise(setImmediate);
    };
    await begin();
    const gate = Promise.withResolvers<void>();
    world.report = () => gate.promise.then(short);
    await begin();
    while (sets.at(-1) !== world.now) await Bun.sleep(10);
    const joined = runs.alarmed();
    gate.resolve();
    await joined;
    await begin();
    const soon = world.now + 1_000;
    expect(sets).toEqual([soon, null, world.now + 10_000, world.now, soon, null, soon, null]);
  });

  test("begins a run ahead of a call only while short runs of that queue find jobs", async () => {
    const { runs, world, sets } = worldOf();
    const ahead = async (queue: string) => {
      const hasBegun = runs.beginAhead(queue);
      expect(runs.beginAhead(queue)).toBe(false);
      await new Promise(setImmediate);
      return hasBegun;
    };
    expect(await ahead("a")).toBe(false);
    world.due.set("a", 0);
    runs.touched();
    await new Promise(setImmediate);
    expect([await ahead("b"), await ahead("a")]).toEqual([false, true]);
    expect(sets.at(-1)).toBe(world.now + 10_000);
    world.now += 10_000;
    expect(await ahead("a")).toBe(false);
    world.now -= 1;
    // This run finds nothing, and a job comes as it ends. That job must not wait.
    world.report = async () => {
      world.due.set("a", 0);
      return { ...REPORT, jobs: 0, acked: 0 };
    };
    expect([await ahead("a"), await ahead("a")]).toEqual([true, false]);
    expect(sets.at(-1)).toBe(world.now);
    expect(world.drained).toEqual([["a"], ["a"], ["a"]]);
  });

  test("never runs two drains at the same time", async () => {
    const { runs, world } = worldOf();
    const gate = Promise.withResolvers<void>();
    world.report = async () => {
      await gate.promise;
      world.due.clear();
      return REPORT;
    };
    world.due.set("a", 0);
    runs.touched();
    runs.touched();
    const joined = runs.alarmed();
    runs.touched();
    gate.resolve();
    await joined;
    expect(world.drained).toHaveLength(1);
  });

  test("continues in a new event when its budget is used up", async () => {
    const { runs, world, sets } = worldOf();
    world.report = async () => ({ ...REPORT, stopped: "requests" });
    world.due.set("a", 0);
    await runs.alarmed();
    expect(world.drained).toHaveLength(1);
    expect(sets.at(-1)).toBe(world.now);
  });

  test("does not repeat drains for a paused queue with jobs", async () => {
    const { runs, world, sets } = worldOf();
    world.report = async () => ({ ...REPORT, jobs: 0, acked: 0, stopped: "paused" });
    world.due.set("a", 0);
    await runs.alarmed();
    expect(world.drained).toHaveLength(1);
    expect(sets.at(-1)).toBe(world.now + 1_000);
  });

  test("runs jobs that came during the end of a drain with the budget of a new event", async () => {
    const { runs, world, sets } = worldOf();
    let rounds = 0;
    world.report = async () => {
      rounds += 1;
      if (rounds === 2) world.due.clear();
      return REPORT;
    };
    world.due.set("a", 0);
    await runs.alarmed();
    expect([world.drained.length, sets.at(-1)]).toEqual([1, world.now]);
    await runs.alarmed();
    expect(world.drained).toHaveLength(2);
  });

  test("does not repeat drains for due jobs that it cannot get", async () => {
    const { runs, world, sets } = worldOf();
    world.report = async () => ({ ...REPORT, jobs: 0, acked: 0 });
    world.due.set("a", 0);
    await runs.alarmed();
    expect(world.drained).toHaveLength(1);
    expect(sets.at(-1)).toBe(world.now + 1_000);
  });

  test("retries with growing pauses after a failure, and calls do not shorten them", async () => {
    const { runs, world, sets } = worldOf();
    const sound = world.report;
    world.report = () => Promise.reject(new Error("no"));
    world.due.set("a", 0);
    for (let n = 0; n < 8; n += 1) await runs.alarmed();
    expect(world.failed).toEqual([1_000, 2_000, 4_000, 8_000, 16_000, 32_000, 60_000, 60_000]);
    const drains = world.drained.length;
    runs.touched();
    expect(world.drained).toHaveLength(drains);
    expect(sets.at(-1)).toBe(world.now + 60_000);
    world.report = sound;
    await runs.alarmed();
    expect(sets.at(-1)).toBe(null);
  });
});

describe("the pauses between drains", () => {
  test("grow from the first to the longest, and then start again", () => {
    const gaps = growingGaps({ min: 100, max: 500 });
    expect([gaps.next(0), gaps.next(0), gaps.next(0), gaps.next(0), gaps.next(0)]).toEqual([
      100, 200, 400, 500, 500,
    ]);
    gaps.begin();
    expect(gaps.next(0.8)).toBe(80);
  });

  test("have defaults and are checked", () => {
    expect(growingGaps({}).next(0)).toBe(250);
    expect(() => growingGaps({ min: 0 })).toThrow(/min is 0\. Use a whole number, 1 or more/);
    expect(() => growingGaps({ min: 200, max: 100 })).toThrow(/max is 100; raise it to min \(200\)/);
  });
});

describe("the pause after a drain", () => {
  test("ends when the next job is due, if that is earlier", () => {
    expect(gapAfter({ jobs: 0, nextDueMs: null }, 5_000)).toBe(5_000);
    expect(gapAfter({ jobs: 0, nextDueMs: 700 }, 5_000)).toBe(700);
    expect(gapAfter({ jobs: 0, nextDueMs: 9_000 }, 5_000)).toBe(5_000);
    expect(gapAfter({ jobs: 3, nextDueMs: 0 }, 250)).toBe(0);
  });

  test("is kept if a due job could not be claimed", () => {
    expect(gapAfter({ jobs: 0, nextDueMs: 0 }, 5_000)).toBe(5_000);
  });

  test("is 0 if the budget ended the drain, except for paused queues", () => {
    expect((["time", "requests", "jobs", "signal"] as const).every((stopped) => goesOn({ stopped }))).toBe(
      true,
    );
    expect((["empty", "paused"] as const).some((stopped) => goesOn({ stopped }))).toBe(false);
  });
});
