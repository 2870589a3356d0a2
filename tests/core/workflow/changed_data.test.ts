/** Under `allowReads`, a replay finds other data, and ends before its journal does. */
import { describe, expect, test } from "bun:test";
import { replay } from "../../../runtimes/testing.ts";
import { PermanentError, queue, type Run } from "../../../src/mod.ts";
import { app, fail, HOSTS, type Host, type Tools } from "./app.ts";

type Code = (run: Run, tools: Tools) => unknown;
const children = queue<string>("children");
const undone = (name: string, { see }: Tools) => ({ undo: () => see(`undo ${name}`) });

/** Works for a minute on a run that reads between `before` and `after`. `guard` then changes that read. */
async function guarded(host: Host, after: Code, before: Code = () => {}) {
  let ends: Code | undefined;
  const code: Code = async (run, tools) => {
    await before(run, tools);
    await tools.io(1);
    return ends && run.body === null ? ends(run, tools) : after(run, tools);
  };
  const one = await app(host, code, {
    allowReads: true,
    maxAttempts: 3,
    backoff: () => 100_000,
    others: (tools) => [
      children.workflow(async (run) => {
        await run.sleep("work", run.body as "1h");
        await run.step("work", () => tools.see("child"));
      }),
    ],
  });
  await one.after();
  const guard = (next?: Code) => {
    ends = next;
  };
  /** Wakes the run, and gives it time for all its attempts. */
  const wake = async () => {
    for (let round = 0; round < 3; round += 1) await one.after("1h");
    return one.find();
  };
  return { ...one, code, guard, wake };
}

const charges: Code = async (run, tools) => {
  await run.step("charge", () => tools.see("charge"), undone("charge", tools));
  await run.step("note", () => {});
  await run.sleep("wait", "1h");
  return "whole";
};
const holds: Code = (run, tools) => run.step("hold", () => tools.see("hold"), undone("hold", tools));
const CHARGE = [{ step: "charge", reason: "no-undo" }] as const;

describe.each([...HOSTS])("in a %s", (host) => {
  test.each<[string, Code, unknown[]]>([
    ["a step in its backoff", (run, { see }) => run.step("mail", () => fail(see("mail"))), ["mail"]],
    ["a sleep", (run) => run.sleep("wait", "1h"), []],
    ["a wait with a timeout", (run) => run.waitFor("reply", { timeout: "1h" }), []],
    ["a receive", (run) => run.receive("reply", { timeout: "1h" }), []],
    [
      "children, of which one goes on",
      (run) => Promise.all([run.invoke("a", children, "30m"), run.invoke("b", children, "70m")]),
      ["child", "child"],
    ],
  ])("a run ends as done if it returns before %s", async (_, after, seen) => {
    const one = await guarded(host, after);
    one.guard(() => "disabled");
    await one.after("30m");
    const { run, result } = await one.wake();
    await one.after("1h");
    expect([run?.status, result, run?.notUndone, one.seen]).toEqual(["done", "disabled", undefined, seen]);
    expect(one.logs.filter((line) => line.startsWith("The workflow"))).toEqual([
      expect.stringContaining("has ended before a call"),
    ]);
  });

  test("an early return names the work whose undo it has skipped, and keeps the rest", async () => {
    const one = await guarded(host, charges, holds);
    one.guard(() => "disabled");
    const { run } = await one.wake();
    expect([run?.status, run?.notUndone, one.seen]).toEqual(["done", CHARGE, ["hold", "charge"]]);
    expect(one.logs).toContain("The run has ended with work that was not undone");
    expect((await one.jobs.list({ queue: one.runs, notUndone: true })).runs).toHaveLength(1);
  });

  test.each<[string, Code, string]>([
    ["has thrown", (run, tools) => run.step("a", () => fail(), undone("a", tools)), "threw"],
    [
      "is an open child",
      (run, tools) =>
        Promise.all([run.invoke("a", children, "9h", undone("a", tools)), run.sleep("wait", "1h")]),
      "no-answer",
    ],
  ])("an early return names a call with an undo that %s", async (_, after, reason) => {
    const one = await guarded(host, after);
    one.guard(() => {});
    expect((await one.wake()).run).toMatchObject({ status: "done", notUndone: [{ step: "a", reason }] });
  });

  test("an early run.continue names that work too", async () => {
    const one = await guarded(host, (run, tools) => (run.body ? "next" : charges(run, tools)));
    one.guard((run) => run.continue(1));
    expect(await one.wake()).toMatchObject({ result: "next", run: { notUndone: CHARGE } });
  });

  test.each([
    [3, new Error("gone")],
    [1, new PermanentError("gone")],
  ])("a read fails the run after %d attempts, and a resume goes on", async (attempts, error) => {
    const one = await guarded(host, charges);
    one.guard((_, { see }) => Promise.reject(see("read") && error));
    expect((await one.wake()).run).toMatchObject({ status: "failed", notUndone: CHARGE });
    expect(one.seen).toEqual(["charge", ...Array(attempts).fill("read")]);
    expect(one.failures).toMatchObject([{ error: { message: "gone" }, notUndone: CHARGE }]);
    one.guard();
    await one.jobs.resume(one.runs, "r");
    const { result, run } = await one.wake();
    expect([result, run?.notUndone, one.seen.length]).toEqual(["whole", undefined, attempts + 1]);
  });

  test("a failed read undoes the steps before it, and cancels the children behind it", async () => {
    const after: Code = (run, tools) => Promise.all([charges(run, tools), run.invoke("a", children, "9h")]);
    const one = await guarded(host, after, holds);
    one.guard(() => fail("gone"));
    await one.wake();
    // The child's answer has brought another replay, whose read gets new attempts to reach the undos.
    expect((await one.wake()).run).toMatchObject({ status: "failed", notUndone: CHARGE });
    await one.after("9h");
    expect(one.seen).toEqual(["hold", "charge", "undo hold"]);
  });

  test.each<[string, Code]>([
    ["returns", () => {}],
    ["throws", () => fail("gone")],
  ])("a cancel ends a run whose replay %s early", async (_, ends) => {
    const one = await guarded(host, charges, holds);
    one.guard(ends);
    await one.jobs.cancel(one.runs, "r");
    expect((await one.wake()).run).toMatchObject({ status: "cancelled", notUndone: CHARGE });
    expect(one.seen).toEqual(["hold", "charge", "undo hold"]);
  });

  test("a paused run does not end, and goes on if its data changes back", async () => {
    const one = await guarded(host, (run) => run.invoke("a", children, "30m").then(() => "whole"));
    await one.jobs.pause(one.runs, "r");
    await one.after();
    one.guard(() => "disabled");
    expect((await one.wake()).run?.status).toBe("paused");
    one.guard();
    await one.jobs.resume(one.runs, "r");
    expect((await one.after()).result).toBe("whole");
  });

  test("a restart repeats a run that has ended early", async () => {
    const one = await guarded(host, charges);
    one.guard(() => {});
    await one.wake();
    one.guard();
    await one.jobs.restart(one.runs, "r", { from: "note" });
    const { result, run } = await one.wake();
    expect([result, run?.notUndone, one.seen]).toEqual(["whole", undefined, ["charge"]]);
  });

  test("an end that a signal has overtaken leaves no trace", async () => {
    const one = await guarded(host, charges);
    one.guard(async (_, { io }) => {
      one.guard();
      await one.jobs.signal(one.runs, "r", "poke");
      await io(1);
    });
    const { result, run } = await one.wake();
    expect([result, run?.notUndone]).toEqual(["whole", undefined]);
  });

  test("other calls still block", async () => {
    const one = await guarded(host, charges);
    one.guard((run) => run.step("other", () => {}));
    expect((await one.wake()).run?.status).toBe("blocked");
  });
});

test("a check accepts an early return, and reports a read that would fail the run", async () => {
  const one = await guarded("cron", charges);
  const journal = await one.jobs.journal(one.runs, "r");
  const check = (fn: () => unknown, allowReads: boolean) =>
    replay(queue("runs").workflow(fn, { allowReads }), journal);
  await check(() => {}, true);
  await expect(check(() => {}, false)).rejects.toThrow("would be blocked");
  await expect(check(() => Promise.reject(new PermanentError("gone")), true)).rejects.toThrow("would fail");
});
