/** Small cases of faults that reading or generated workflows have found. */
import { expect, test } from "bun:test";
import { readSaved } from "../../../src/job/saved.ts";
import { queue, type Run } from "../../../src/mod.ts";
import { Journal } from "../../../src/workflow/journal/journal.ts";
import type { Node } from "../../explore/workflows/program.ts";
import { type Disturbance, type Scenario, World } from "../../explore/workflows/world.ts";
import { app, fail } from "./app.ts";

const ONCE = { maxAttempts: 1 };
const STEP: Node = { kind: "step", id: 1, behavior: "works", ms: 10 };

/** Returns the rules that are broken if one of the first requests is disturbed. */
async function faultsOf(body: Node[], rounds: number, what: Disturbance[], scenario: Scenario = {}) {
  const faults: string[] = [];
  for (let first = 0; first < 12; first += 1) {
    const at = (request: number) => what[request - first];
    const world = await new World({ body, rounds, repeatsNames: false }, { ...scenario, at }).play();
    faults.push(...(await world.faults()));
  }
  return faults;
}

test("a job is enqueued once if the verdict leaves before its save is confirmed", async () => {
  expect(await faultsOf([{ kind: "enqueue", id: 0 }, STEP], 1, ["stop"], { latencyMs: 4 })).toEqual([]);
});

test.each([1, 2])("only the verdict stores the end of a journal (%d rounds)", async (rounds) => {
  const scenario = { lingerMs: 1_500, isHarsh: true };
  expect(await faultsOf([{ ...STEP, size: 210_000 }], rounds, ["crashAfter"], scenario)).toEqual([]);
});

test("a branch that has lost Promise.race may go on after run.continue", async () => {
  const one = await app("worker", async (run, { io, see }) => {
    if (run.body !== null) return "next round";
    const slow = run.step("slow", () => io(50)).then(() => run.step("after", () => see("after")));
    await Promise.race([slow, run.sleep("patience", 10)]);
    return run.continue(1);
  });
  expect([(await one.after()).result, one.seen]).toEqual(["next round", ["after"]]);
});

test("a step that was cut off is undone, even if its next attempt fails", async () => {
  let calls = 0;
  const one = await app("worker", (run, { io, see }) =>
    run.step("charge", ({ signal }) => (++calls === 2 ? fail("busy") : io(100, signal)), {
      undo: () => see("refund"),
    }),
  );
  await one.work(50);
  await one.jobs.cancel(one.runs, "r");
  expect([(await one.after()).run?.status, one.seen]).toEqual(["cancelled", ["refund"]]);
});

test("a redrive reopens a step that failed after the run had", async () => {
  let isDown = true;
  const one = await app("worker", (run, { io }) =>
    Promise.all(
      [10, 20].map((ms) =>
        run.step("call", () => io(ms).then(() => (isDown ? fail() : ms)), { ...ONCE, undo: () => {} }),
      ),
    ),
  );
  await one.after();
  isDown = false;
  await one.jobs.resume(one.runs, "r");
  expect((await one.after()).result).toEqual([10, 20]);
});

test("a restart empties the stream, and writes the text after its call again", async () => {
  const one = await app("worker", async (run: Run) => {
    run.write("before ");
    const first = run.step("first", () => {});
    run.write("after");
    await first;
  });
  await one.after();
  await one.jobs.restart(one.runs, "r", { from: "first" });
  await one.after();
  const raw = one.broker.queue("runs", { leaseMs: 1_000, requestTimeoutMs: 100, dedupeWindowMs: 0 });
  await raw.open();
  const { output } = readSaved((await raw.find!("r"))?.saved);
  expect(output?.chunks.map(([text]) => text).join("")).toBe("after");
});

test("a redrive keeps the calls that came between a failure and its delivery", () => {
  const at = 0;
  const error = { name: "Error", message: "no" };
  const journal = new Journal([
    { type: "call", at, kind: "step", name: "a" },
    { type: "call", at, kind: "step", name: "b" },
    { type: "end", at, call: 1, error, isHeld: true },
    { type: "end", at, call: 0 },
    { type: "call", at, kind: "step", name: "c" },
    { type: "end", at, call: 1, error },
    { type: "halt", at, reason: "failed", error },
    { type: "end", at, call: 2, isHeld: true },
    { type: "finish", at },
    { type: "rewind", at },
  ]);
  expect(journal.calls.map(({ name, outcome }) => [name, outcome !== undefined])).toEqual([
    ["a", true],
    ["b", false],
    ["c", true],
  ]);
});

test("an error in the engine blocks the run, which is not delivered again at once", async () => {
  const one = await app("worker", (run) => run.waitFor("go"));
  const raw = one.broker.queue("runs", { leaseMs: 1_000, requestTimeoutMs: 100, dedupeWindowMs: 0 });
  await raw.open();
  await raw.signal!("r", "~broken", "!{");
  const { state, run } = await one.work(100);
  expect([state, run?.status]).toEqual(["delayed", "blocked"]);
  expect(run?.reason).toContain("SyntaxError");
});

test("a cancel aborts a step at once, also while a unique job waits for that step's end", async () => {
  const mails = queue("mails", { dedupeWindow: 1_000 });
  const one = await app("worker", async (run, { io }) => {
    const slow = run.step("slow", ({ signal }) => io(500_000, signal));
    await run.sleep("nap", 10);
    await Promise.all([slow, run.enqueue(mails, null, { id: "once" })]);
  });
  const cancel = () => one.platform.sleep(500).then(() => one.jobs.cancel(one.runs, "r"));
  const { run } = await one.work(20_000, cancel);
  expect(run?.status).toBe("cancelled");
  expect(run?.calls?.at(-1)).toMatchObject({ kind: "enqueue", state: "closed" });
  expect(run!.calls!.at(-1)!.endedAt! - run!.calls![0]!.at).toBeLessThan(10_000);
});

test("a function without calls does not repeat its stored text after a crash", async () => {
  const scenario = { lingerMs: 1_500, isHarsh: true };
  expect(await faultsOf([{ kind: "log", id: 0 }], 1, ["crashAfter"], scenario)).toEqual([]);
});
