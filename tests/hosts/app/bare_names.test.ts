/** A queue's bare name means the app's definition, and no call sets the `dedupeWindow` of later ones. */
import { expect, test } from "bun:test";
import * as v from "valibot";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { testJobs } from "../../../runtimes/testing.ts";
import { jobFor } from "../../../src/mod.ts";

const bare = queue("payments");
const ID = { id: "event-1" };

function shop() {
  const booked = [];
  const payments = queue("payments", { body: v.number(), dedupeWindow: "4 days" }).handle((job) => {
    booked.push(job.body);
  });
  const hooks = queue("hooks").handle((job) => job.enqueue(bare, 5, ID));
  const orders = queue("orders").workflow((run) => run.enqueue(bare, 5, ID));
  const jobs = createJobs({ queues: [payments, hooks, orders], log() {} });
  return { jobs, payments, hooks, orders, booked };
}

test.each([
  [
    "a count of its bare name",
    async ({ jobs, payments }) => {
      await jobs.counts(bare);
      await jobs.enqueue(payments, 5, ID);
    },
  ],
  [
    "a count with another window",
    async ({ jobs, payments }) => {
      await jobs.counts(queue("payments", { dedupeWindow: "1s" }));
      await jobs.enqueue(payments, 5, ID);
    },
  ],
  ["its bare name", ({ jobs }) => jobs.enqueue(bare, 5, ID)],
  ["its name and a schema", ({ jobs }) => jobs.enqueue(queue("payments", { body: v.number() }), 5, ID)],
  ["jobs.for", ({ jobs }) => jobs.for("acme").enqueue(bare, 5, ID)],
  ["whenDone", ({ jobs, hooks }) => jobs.enqueueMany(hooks, [], { whenDone: jobFor(bare, 5, ID) })],
  ["job.enqueue", ({ jobs, hooks }) => jobs.enqueue(hooks, null)],
  ["run.enqueue", ({ jobs, orders }) => jobs.enqueue(orders, null)],
])("a payment that comes on three days is booked once, with %s", async (_, pay) => {
  const app = shop();
  await using tester = testJobs(app.jobs);
  for (let day = 0; day < 3; day += 1) {
    await pay(app);
    await tester.pass("1 day");
  }
  expect(app.booked).toEqual([5]);
});

test("a bare name has the app's schema, and still is its customer's", async () => {
  const { jobs } = shop();
  await using _ = testJobs(jobs);
  await expect(jobs.enqueue(bare, "five")).rejects.toMatchObject({ code: "invalid-body" });
  await jobs.for("north").enqueue(bare, 5, ID);
  expect(await jobs.for("south").find(bare, ID.id)).toBeUndefined();
});
