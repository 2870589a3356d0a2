import { expect, test } from "bun:test";
import { createJobs } from "../../../../runtimes/app/mod.ts";
import { runOnce } from "../../../../runtimes/testing.ts";
import { defineWorker, testWorker } from "../../../support/parts.ts";
import { children, parents } from "./flow.ts";
import worker, { onboarding } from "./onboarding.ts";

test("a test passes days, finds the job and signals it", async () => {
  const jobs = testWorker(worker);
  for (const id of ["clicks", "ignores"])
    await jobs.enqueue(onboarding, { email: "ada@example.com" }, { id });
  expect(await jobs.pass("2 days")).toEqual([]);
  expect((await jobs.find(onboarding, "clicks"))?.waitingFor).toMatchObject([{ name: "clicked" }]);
  await jobs.signal(onboarding, "clicks", "clicked");
  expect(await jobs.pass("1h")).toMatchObject([{ id: "clicks", state: "done" }]);
  expect(await jobs.run()).toMatchObject([{ id: "ignores", state: "done", attempts: 1 }]);
});

test("run returns while only a signal can help", async () => {
  const parent = parents.handle((job) => job.invoke("c", children, 1));
  const jobs = testWorker(
    defineWorker({ queues: [parent, children.handle((job) => job.waitFor<number>("x"))] }),
  );
  const { id } = await jobs.enqueue(parents, null);
  expect(await jobs.run()).toEqual([]);
  await jobs.signal(children, (await jobs.find(parents, id))?.waitingFor?.[0]?.child?.id as string, "x", 1);
  expect(await jobs.run()).toHaveLength(2);
  expect(await runOnce(parent, null)).toMatchObject({
    waitingFor: [{ kind: "child" }],
    enqueued: [{ body: 1 }],
  });
});

test("a batch handler cannot wait", async () => {
  const { state, error } = await runOnce(
    parents.handleBatch(([job]) => job?.sleep("nap", 1)),
    null,
  );
  expect([state, error?.name]).toEqual(["dead", "NotSupportedError"]);
});

test("run names an invoked queue that has no handler", async () => {
  const jobs = testWorker(defineWorker({ queues: [parents.handle((job) => job.invoke("c", children, 1))] }));
  await jobs.enqueue(parents, null);
  await expect(jobs.run()).rejects.toThrow(`no handler for queue "${children.name}"`);
});

test("testWorker says how to get the worker of createJobs", () => {
  expect(() => testWorker(createJobs() as never)).toThrow("testJobs(jobs)");
});
