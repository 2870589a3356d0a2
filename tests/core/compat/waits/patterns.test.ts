import { expect, test } from "bun:test";
import { restoreError } from "../../../../src/compat/job_step/steps/saved_errors.ts";
import { type Job, PermanentError } from "../../../../src/mod.ts";
import { noStrayRejections } from "../../../support/world.ts";
import { fail } from "../steps/run.ts";
import { children, flow } from "./flow.ts";

noStrayRejections();

const nothing = () => {};

const leftovers: [string, (job: Job) => unknown][] = [
  ["only has a catch", (job) => void job.sleep("watchdog", "1d").catch(nothing)],
  [
    "lost a race behind finally",
    (job) => Promise.race([job.waitFor("x").finally(nothing), job.sleep("s", 1)]),
  ],
];
test.each(leftovers)("a wait that %s does not suspend the work after it", async (_, start) => {
  const { after, seen } = await flow("cron", async (job, { io, see }) => {
    await start(job);
    await io(see(5_000));
  });
  expect([(await after())?.state, seen]).toEqual(["done", [5_000]]);
});

test("finally keeps the result or the error, and waits for its callback", async () => {
  const { after, seen } = await flow("cron", async (job, { io, see }) => {
    const clean = () => io(10).then(() => see("clean"));
    see(await job.invoke("c", children, 1).finally(clean));
    await job.step("s", fail).finally(clean);
  });
  expect([(await after())?.failure?.message, seen]).toEqual(["Error: down", ["clean", 2, "clean"]]);
});

test("a drain waits for a slow request after a race whose loser looks needed", async () => {
  const { after, seen, platform } = await flow("cron", async (job, { io, see }) => {
    await Promise.race([Promise.all([job.waitFor("a"), job.waitFor("b")]), job.sleep("s", "1s")]);
    await job.fetch(see("http://127.0.0.1/"));
    await io(900);
  });
  platform.fetch = () => platform.sleep(9_950).then(() => new Response());
  expect([(await after())?.state, seen.length]).toEqual(["done", 1]);
});

test("a request that never ends does not keep a job from waiting", async () => {
  const { after, platform } = await flow("cron", (job) => {
    job.fetch("http://127.0.0.1/").catch(nothing);
    return job.sleep("nap", "1d");
  });
  platform.fetch = () => new Promise(nothing);
  expect(await after()).toMatchObject({ attempts: 0, waitingFor: [{ name: "nap" }] });
});

const rethrows: [string, (job: Job, step: Promise<unknown>) => Promise<unknown>][] = [
  [
    "a refund",
    (job, step) => step.catch((error) => job.invoke("refund", children, 1).then(() => Promise.reject(error))),
  ],
  ["allSettled", (job, step) => Promise.allSettled([step, job.sleep("nap", "30s")]).then(() => step)],
];
test.each(rethrows)("a step gets no further attempts if its error is thrown after %s", async (_, rest) => {
  const { after, seen } = await flow(
    "worker",
    (job, { see }) =>
      rest(
        job,
        job.step("ship", () => see(1) && fail(), { maxAttempts: 2 }),
      ),
    { maxAttempts: 3 },
  );
  expect([(await after())?.state, seen]).toEqual(["dead", [1, 1]]);
});

test("a step that is awaited only after a wait is retried meanwhile", async () => {
  let tries = 0;
  const { after } = await flow("worker", async (job) => {
    const asked = job.step("ask", () => ++tries < 3 && fail(), { maxAttempts: 3 });
    await job.waitFor("answer");
    await asked;
  });
  expect([(await after())?.waitingFor, tries]).toEqual([[{ kind: "signal", name: "answer" }], 3]);
});

test("a wait that is awaited only after a sleep times out meanwhile", async () => {
  const { after, signal } = await flow("cron", async (job) => {
    const bid = job.waitFor("bid", { timeout: "1h" });
    await job.sleep("nap", "1d");
    return (await bid) ?? "too late";
  });
  await after();
  await after("2h");
  await signal("bid");
  expect((await after("1d"))?.result).toBe("too late");
});

test("a job is not done if a step with attempts left was never awaited", async () => {
  const { after } = await flow("cron", (job) => void job.step("mail", fail, { maxAttempts: 3 }));
  expect(await after()).toMatchObject({
    state: "dead",
    failure: { message: expect.stringContaining("Await") },
  });
});

test("parallel branches share a signal that came early", async () => {
  const { after, signal } = await flow("cron", async (job, { io }) => {
    const branch = (n: number) => job.step(`prepare ${n}`, () => io(n * 100)).then(() => job.waitFor("go"));
    const values = await Promise.all([1, 2, 3].map(branch));
    await job.sleep("nap", 1);
    return values;
  });
  await signal("go", 7);
  expect((await after())?.result).toEqual([7, 7, 7]);
});

test("a sleep takes a date that a step has turned into text", async () => {
  const { after, platform } = await flow("cron", async (job) =>
    job.sleep("nap", await job.step("when", () => new Date(job.enqueuedAt + 3_600_000))),
  );
  const until = platform.wallNow() + 3_600_000;
  expect((await after())?.waitingFor).toMatchObject([{ until }]);
});

test("a saved PermanentError keeps its class in another process", () => {
  expect(restoreError({ value: { "eddy:class": "PermanentError Error" } })).toBeInstanceOf(PermanentError);
});

test("instanceof knows the class of a saved error that this process has never thrown", () => {
  class BankError extends Error {}
  class DeclinedError extends BankError {
    advice = "";
    explain() {
      return this.advice;
    }
  }
  class OtherError extends BankError {}
  const error = restoreError({ value: { "eddy:class": "DeclinedError BankError Error", advice: "call" } });
  const classes = [OtherError, TypeError, BankError, DeclinedError, Error];
  expect(classes.map((one) => error instanceof one)).toEqual([false, false, true, true, true]);
  expect((error as DeclinedError).explain()).toBe("call");
  const others: unknown[] = [new BankError(), new Error(), null, "text"];
  expect(others.map((one) => one instanceof BankError)).toEqual([true, false, false, false]);
});
