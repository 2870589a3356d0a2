import { expect, test } from "bun:test";
import { createJobs, PermanentError, queue } from "../../../runtimes/app/mod.ts";
import { testJobs } from "../../../runtimes/testing/test_jobs.ts";

test.each(["failed", "delayed"] as const)("the pages of %s jobs list each job once", async (state) => {
  const work = queue("work").handle(() => Promise.reject(new PermanentError("Refused")));
  const jobs = createJobs({ queues: [work], log() {} });
  await using app = testJobs(jobs);
  const ids = Array.from({ length: 250 }, (_, n) => `j${n}`);
  await jobs.enqueueMany(
    work,
    ids.map((id) => ({ id, body: null, delay: state === "delayed" ? "1h" : 0 })),
  );
  await app.pass(0);

  const listed: string[] = [];
  let cursor: string | undefined;
  do {
    const page = await jobs.peek(work, { state, limit: 5, cursor });
    listed.push(...page.jobs.map(({ id }) => id));
    cursor = page.cursor;
  } while (cursor !== undefined && listed.length <= ids.length);
  expect(listed.toSorted()).toEqual(ids.toSorted());
});
