import { expect, test } from "bun:test";
import example, { onboarding } from "../../examples/onboarding.ts";
import { testWorker } from "../../runtimes/testing.ts";

test.each([
  ["tips after the click", true, "tips"],
  ["a reminder without it", false, "remind"],
])("examples/onboarding.ts sends %s", async (_, clicks, last) => {
  const jobs = testWorker(example);
  const { id } = await jobs.enqueue(onboarding, { email: "ada@example.com" });
  await jobs.pass("2 days");
  expect((await jobs.find(onboarding, id))?.run?.status).toBe("waiting");
  if (clicks) await jobs.signal(onboarding, id, "clicked");
  await jobs.run();
  expect((await jobs.find(onboarding, id))?.run).toMatchObject({
    status: "done",
    calls: [{ name: "welcome" }, { name: "clicked" }, { name: last }],
  });
});
