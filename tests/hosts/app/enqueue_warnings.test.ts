/** The warnings about jobs that handlers enqueue. */
import { expect, test } from "bun:test";
import { jobFor, queue } from "../../../runtimes/app/mod.ts";
import { scratchJobs } from "./scratch.ts";

const { create } = scratchJobs();
const listed = queue("listed").handle(() => {});
const forgotten = queue("forgotten").handle(() => {});
const first = queue("first");

function appWith(...queues) {
  const warnings: string[] = [];
  const log = (level, text, fields) => level === "warn" && warnings.push(`${fields.queue}: ${text}`);
  return { jobs: create({ queues, log }), warnings };
}

test.each([
  ["job.enqueue", first.handle((job) => job.enqueue(forgotten, 1))],
  ["whenDone", first.handle((job) => job.enqueueMany(listed, [], { whenDone: jobFor(forgotten, 1) }))],
  ["a workflow", first.workflow((run) => run.enqueue(forgotten, 1))],
])("%s warns once of a handler that is not in queues", async (_, handled) => {
  const { jobs, warnings } = appWith(handled, listed);
  await jobs.enqueueMany(handled, [{ body: 1 }, { body: 2 }]);
  expect(await jobs.drain()).toMatchObject({ acked: 2 });
  expect(warnings).toEqual([expect.stringMatching(/^forgotten: .*Add it to queues/)]);
  await jobs.enqueue(forgotten, 1);
  expect(warnings).toHaveLength(1);
});

test("a queue without a handler is meant for another worker", async () => {
  const { jobs, warnings } = appWith(first.handle((job) => job.enqueue(queue("elsewhere"), 1)));
  await jobs.enqueue(first, 1);
  expect(await jobs.drain()).toMatchObject({ acked: 1 });
  expect(warnings).toEqual([]);
});
