/** A `job.enqueue` that nothing awaits counts as awaited at the end of its step or handler. */
import { describe, expect, test } from "bun:test";
import * as v from "valibot";
import { type Job, queue } from "../../../../src/mod.ts";
import { noStrayRejections } from "../../../support/world.ts";
import { flow } from "../waits/flow.ts";
import { run } from "./run.ts";

noStrayRejections();

const mails = queue("mails", { body: v.string() });
const wrong = 5 as never;

const places: [string, (job: Job, call: () => void) => unknown][] = [
  ["a handler", (_, call) => call()],
  ["a handler with steps", (job, call) => job.step("a", () => 1).then(call)],
  ["a step", (job, call) => job.step("a", call)],
];

describe.each(places)("in %s", (_, place) => {
  test("it enqueues its job", async () => {
    const ended = await run(async (job) => place(job, () => void job.enqueue(mails, "hi")));
    expect([ended.dead, ended.mails.map(({ body }) => body)]).toEqual([undefined, ['"hi"']]);
  });

  test.each([
    ["enqueue", (job: Job) => void job.enqueue(mails, wrong)],
    ["enqueue with a then", (job: Job) => void job.enqueue(mails, wrong).then(String).finally(String)],
    ["enqueueMany", (job: Job) => void job.enqueueMany(mails, [{ body: wrong }])],
  ])("the error of %s fails the job, not the process", async (_, call) => {
    const { dead } = await run(async (job) => place(job, () => call(job)));
    expect(dead).toContain("InvalidBodyError");
  });

  test("an error that is caught fails nothing", async () => {
    const { seen, dead } = await run(async (job, seen) =>
      place(job, () => void job.enqueue(mails, wrong).catch(() => seen.push("caught"))),
    );
    expect([seen, dead]).toEqual([["caught"], undefined]);
  });
});

test("a call after the handler's end is logged", async () => {
  const { after, logs } = await flow("worker", (job, { io }) => {
    void io(10).then(() => void job.enqueue(mails, "hi"));
  });
  expect([(await after())?.state, logs]).toEqual(["done", [expect.stringContaining("came too late")]]);
});
