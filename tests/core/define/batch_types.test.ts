/** The declared result of a queue reaches `job.ack`, and the calls that return it. */
import { expect, test } from "bun:test";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { testJobs } from "../../../runtimes/testing.ts";

test("a batch's results have the declared type", async () => {
  const lengths = queue<string>("lengths")
    .returns<number>()
    .handleBatch(
      (batch) => {
        // @ts-expect-error: a string is not the declared result
        batch[0]?.ack("three");
        for (const job of batch) job.ack(job.body.length);
      },
      { keepDone: {} },
    );
  const parents = queue<string>("parents").workflow((run) => run.invoke("count", lengths, run.body));
  const jobs = createJobs({ queues: [lengths, parents] });
  await using app = testJobs(jobs);
  const [{ id }, parent] = [await jobs.enqueue(lengths, "tea"), await jobs.enqueue(parents, "milk")];
  await app.run();
  const results: (number | null)[] = [
    await jobs.result(lengths, id),
    await app.result(lengths, id),
    await jobs.result(parents, parent.id),
  ];
  expect(results).toEqual([3, 3, 4]);
  // @ts-expect-error: a job without `ack(result)` has the result null
  const length: number = await jobs.result(lengths, id);
  expect(length).toBe(3);
});
