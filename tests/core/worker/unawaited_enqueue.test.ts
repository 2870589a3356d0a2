/** A `job.enqueue` that nothing awaits counts as awaited at the end of its handler. */
import { expect, test } from "bun:test";
import * as v from "valibot";
import { type Job, queue } from "../../../src/mod.ts";
import { noStrayRejections, World } from "../../support/world.ts";

noStrayRejections();

const mails = queue("mails", { body: v.string() });
const wrong = 5 as never;

/** Runs one job to its end. */
async function run(handler: (job: Job, world: World) => unknown) {
  const world = new World({ roundTripMs: 2 });
  const logs: string[] = [];
  await world.add(1);
  const log = (_: string, message: string) => void logs.push(message);
  const worker = await world.start((job) => handler(job, world), { maxAttempts: 1 }, { log });
  await world.untilEmpty();
  await world.platform.pass(100);
  await world.platform.run(worker.stop());
  const [dead] = await world.peek("dead");
  return { error: dead?.error, logs, bodies: (await world.peek("ready", "mails")).map(({ body }) => body) };
}

test("it enqueues its job", async () => {
  expect(await run((job) => void job.enqueue(mails, "hi"))).toMatchObject({
    error: undefined,
    bodies: ['"hi"'],
  });
});

test.each([
  ["enqueue", (job: Job) => void job.enqueue(mails, wrong)],
  ["enqueue with a then", (job: Job) => void job.enqueue(mails, wrong).then(String).finally(String)],
  ["enqueueMany", (job: Job) => void job.enqueueMany(mails, [{ body: wrong }])],
])("the error of %s fails the job, not the process", async (_, call) => {
  expect((await run(call)).error).toContain("InvalidBodyError");
});

test.each<[string, (call: Promise<unknown>) => unknown]>([
  ["catch", (call) => void call.catch(String)],
  ["a catch behind a then", (call) => void call.then(String).catch(String)],
  ["an await in a try", (call) => (async () => void (await call))().catch(String)],
  ["an async function that returns it", (call) => (async () => call)().catch(String)],
  ["Promise.all", (call) => Promise.all([call]).catch(String)],
  ["Promise.allSettled", (call) => Promise.allSettled([call])],
])("an error that the handler sees by %s fails nothing", async (_, see) => {
  expect((await run((job) => see(job.enqueue(mails, wrong)))).error).toBeUndefined();
});

test("a call after the handler's end is logged", async () => {
  const ended = await run(
    (job, { platform }) => void platform.sleep(10).then(() => void job.enqueue(mails, "hi")),
  );
  expect(ended).toEqual({ error: undefined, bodies: [], logs: [expect.stringContaining("came too late")] });
});
