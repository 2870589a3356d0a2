/** `run.now()`, and the reason of a run that the clock or randomness has blocked. */
import { describe, expect, test } from "bun:test";
import { replay } from "../../../runtimes/testing.ts";
import { queue, type Run } from "../../../src/mod.ts";
import { app, fail, HOSTS } from "./app.ts";

const HOUR = 3_600_000;

/** Notes the times that each place of a function has seen in all its replays. */
function clock() {
  const times = new Map<string, Set<number>>();
  const note = (place: string, run: Run) => times.set(place, (times.get(place) ?? new Set()).add(run.now()));
  const since = (start: number) =>
    Object.fromEntries([...times].map(([place, all]) => [place, [...all].map((at) => at - start)]));
  return { note, since };
}

describe.each([...HOSTS])("in a %s", (host) => {
  test("each place sees one time, also in parallel branches, a retried step and its undo", async () => {
    const { note, since } = clock();
    const one = await app(
      host,
      async (run, { io }) => {
        note("start", run);
        const branch = (name: string, ms: number) => run.step(name, () => io(ms)).then(() => note(name, run));
        await Promise.all([branch("slow", 300), branch("fast", 100)]);
        const retried = run.step(
          "retried",
          ({ attempt }) => void (note("step", run) && attempt < 2 && fail()),
          {
            undo: () => void note("undo", run),
          },
        );
        await Promise.all([retried, branch("beside", 200)]);
        note("retried", run);
        await run.waitFor("never", { timeout: "1h" });
        await run.sleep("again", "1h");
        fail();
      },
      { backoff: () => 1_000 },
    );
    const start = one.platform.wallNow();
    for (const pause of ["0s", "1h", "1h"]) await one.after(pause);
    const endOf = (name: string) => calls?.find((call) => call.name === name)?.endedAt as number;
    const { calls } = (await one.find()).run!;
    expect(since(start)).toEqual({
      start: [0],
      fast: [100],
      slow: [300],
      step: [300],
      beside: [500],
      retried: [endOf("retried") - start],
      undo: [300],
    });
  });

  test("a function that its worker keeps sees the times that a replay sees", async () => {
    const { note, since } = clock();
    const one = await app(host, async (run) => {
      for (let n = 1; n <= 20; n++) await run.sleep("rest", 100).then(() => note(`${n}`, run));
      await run.sleep("replay", "1h");
    });
    await one.after();
    const { run } = await one.after("1h");
    expect(run?.status).toBe("done");
    expect(Object.values(since(0))).toEqual(run!.calls!.slice(0, 20).map(({ endedAt }) => [endedAt!]));
  });

  test("a branch on it survives a sleep, a resume and a restart, and stores nothing", async () => {
    const one = await app(host, async (run, { see }) => {
      if (run.now() < dueAt) await run.sleep("rest", "1h");
      await run.step("send", () => see("send") && one.seen.length === 1 && fail(), { maxAttempts: 1 });
      return run.now();
    });
    const dueAt: number = one.platform.wallNow() + HOUR;
    await one.after();
    const { entries } = (await one.jobs.journal(one.runs, "r"))!;
    expect(entries.map(({ type }) => type)).toEqual(["begin", "call"]);
    expect((await one.after("1h")).run?.status).toBe("failed");
    for (const ask of [
      () => one.jobs.resume(one.runs, "r"),
      () => one.jobs.restart(one.runs, "r", { from: "send" }),
      () => one.jobs.restart(one.runs, "r"),
    ]) {
      await ask();
      const askedAt = one.platform.wallNow();
      expect((await one.after()).result).toBeGreaterThanOrEqual(askedAt);
    }
    expect((await one.find()).run?.calls?.map(({ name }) => name)).toEqual(["send"]);
  });

  test("an outcome that was held counts from when the function gets it", async () => {
    const { note, since } = clock();
    let isBroken = true;
    const one = await app(host, async (run, { io }) => {
      const slow = run.step("slow", () => io(200)).then(() => note("slow", run));
      const broken = run.step("broken", () => io(100).then(() => isBroken && fail()), { maxAttempts: 1 });
      await Promise.allSettled([slow, broken]);
      await broken;
      await run.sleep("replay", "1h");
    });
    const start = one.platform.wallNow();
    await one.after();
    isBroken = false;
    await one.jobs.resume(one.runs, "r");
    await one.after();
    expect((await one.after("1h")).run?.status).toBe("done");
    expect(since(start)).toEqual({ slow: [200, 60_000] });
  });

  test("it goes on across run.continue, and a child has its own", async () => {
    const child = queue("child").workflow((run) => run.now());
    const one = await app(
      host,
      async (run) => {
        if (run.body === null) await run.sleep("rest", 5_000);
        if (run.body !== 2) return run.continue(Number(run.body) + 1);
        return [run.now(), await run.invoke("child", child, null, { delay: 1_000 })];
      },
      { others: () => [child] },
    );
    const start = one.platform.wallNow();
    const times = (await one.after()).result as number[];
    expect(times.map((at) => Math.floor((at - start) / 1_000))).toEqual([5, 6]);
  });
});

describe("the reason of a blocked run", () => {
  let isLate = false;
  const byClock = async (run: Run) => {
    if (!isLate) await run.sleep("rest", "1h");
    await run.step("send", () => {});
  };
  const reasonOf = (fn: (run: Run) => unknown, journal: unknown) =>
    replay(queue("runs").workflow(fn), journal).catch(({ message }) => message);
  async function asleep() {
    isLate = false;
    const one = await app("cron", byClock);
    await one.after();
    isLate = true;
    return { ...one, journal: (await one.jobs.journal(one.runs, "r"))! };
  }

  test("names the clock and randomness if its function is the same", async () => {
    const { run } = await (await asleep()).after("1h");
    expect(run?.reason).toMatch(/function is unchanged.*clock, randomness.*run\.now\(\).*helpers/);
    expect(run?.reason).not.toMatch(/roll back/i);
  });

  test("advises a rollback if its function has changed", async () => {
    const reason = await reasonOf((run) => run.step("send", () => {}), (await asleep()).journal);
    expect(reason).toEndWith("Roll back, or use run.changed");
  });

  test("names both causes for the journal of a release", async () => {
    const { journal } = await asleep();
    const entries = journal.entries.map((entry) => ({ ...entry, code: undefined }));
    expect(await reasonOf(byClock, { ...journal, entries })).toMatch(/roll back.*clock, randomness/);
  });

  test("is judged by a hash that the journal has once", async () => {
    const one = await app("cron", (run) => Promise.all(["a", "b", "c"].map((name) => run.waitFor(name))));
    await one.after();
    expect(JSON.stringify(await one.jobs.journal(one.runs, "r")).match(/"code"/g)).toHaveLength(1);
  });
});
