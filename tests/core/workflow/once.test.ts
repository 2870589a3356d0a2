/** A step whose own `maxAttempts` is 1 never runs twice, also if its worker is stopped. */
import { expect, test } from "bun:test";
import { setTimeout as sleep } from "node:timers/promises";
import { interruptEverywhere } from "../../../runtimes/testing.ts";
import { queue } from "../../../src/mod.ts";
import { app, HOSTS } from "./app.ts";

for (const host of HOSTS) {
  test.each([true, false])(`a stop of a ${host} fails it (takes its signal: %p)`, async (takesSignal) => {
    const one = await app(host, (run, { see, io }) =>
      run.step("charge", (step) => io(see(100_000), takesSignal ? step.signal : undefined), {
        maxAttempts: 1,
        undo: () => see("refund"),
      }),
    );
    await one.work(1_000);
    // A step that ignores its signal may keep the lease until that expires.
    const { run, failure } = await one.after("1m");
    expect([one.seen, run?.status]).toEqual([[100_000], "failed"]);
    expect(failure?.message).toContain("The step was interrupted");
    expect(run?.notUndone).toEqual([{ step: "charge", reason: "no-answer" }]);
  });

  test(`in a ${host}, the workflow's own maxAttempts leaves interruptions free`, async () => {
    const one = await app(
      host,
      (run, { see, io }) => run.step("load", ({ signal }) => io(see(5_000), signal)),
      {
        maxAttempts: 1,
      },
    );
    await one.work(1_000);
    expect([(await one.after()).run?.status, one.seen]).toEqual(["done", [5_000, 5_000]]);
  });
}

test("interruptEverywhere accepts such a step, also beside another", async () => {
  let charges = 0;
  const orders = queue("orders").workflow((run) =>
    Promise.all([
      run.step("charge", ({ signal }) => sleep(20, undefined, { signal }).then(() => ++charges), {
        maxAttempts: 1,
      }),
      run.step("load", () => 1),
    ]),
  );
  await interruptEverywhere(orders, async (jobs) => {
    charges = 0;
    await jobs.enqueue(orders, null);
    expect((await jobs.run()).at(-1)?.result).toEqual([1, 1]);
  });
});
