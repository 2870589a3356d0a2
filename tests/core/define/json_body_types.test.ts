/** A handler's body has the type that JSON leaves, unless a schema converts it. */
import { expect, test } from "bun:test";
import * as v from "valibot";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { testJobs } from "../../../runtimes/testing.ts";

interface Reminder {
  readonly at: Date;
  readonly earlier?: readonly Date[];
}

test("a Date is enqueued as a Date, and arrives as a string", async () => {
  const texts: string[] = [];
  const plain = queue<Reminder>("plain").handle((job) => {
    // @ts-expect-error: it is no Date.
    expect(job.body.at.getTime).toBeUndefined();
    texts.push(job.body.at, ...(job.body.earlier ?? []));
  });
  const batches = queue<Reminder>("batches", { dedupeWindow: "1h" }).handleBatch((jobs) => {
    texts.push(...jobs.map(({ body }) => body.at));
  });
  const runs = queue<Reminder>("runs").workflow(async (run) => {
    await run.step("note", () => texts.push(run.body.at));
  });
  const at = v.pipe(
    v.string(),
    v.transform((text) => new Date(text)),
  );
  const parsed = queue("parsed", { body: v.object({ at }) }).handle((job) => {
    texts.push(job.body.at.toISOString());
  });
  const jobs = createJobs({ queues: [plain, batches, runs, parsed] });
  await using t = testJobs(jobs);
  const text = new Date(0).toISOString();
  for (const one of [plain, batches, runs]) await jobs.enqueue(one, { at: new Date(text) });
  await jobs.enqueue(parsed, { at: text });
  await t.run();
  expect(texts).toEqual(Array(4).fill(text));
});

test("a generic helper keeps its type by naming it twice", () => {
  const handled = <Body>(name: string, handler: (body: Body) => void) =>
    queue<Body, Body>(name).handle((job) => handler(job.body));
  expect(handled<number>("counts", () => {}).name).toBe("counts");
});
