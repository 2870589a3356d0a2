import { expect, test } from "bun:test";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { scratch } from "./process.ts";
import { eddy } from "./warm_process.ts";

test.each(["command", "route"])("the %s clears no ready job of a paused key", async (way) => {
  await using folder = await scratch();
  const ran: string[] = [];
  const syncs = queue<string>("syncs").handle((job) => void ran.push(job.body));
  const broker = `sqlite:${folder.file("a")}`;
  const jobs = createJobs({ queues: [syncs], broker });
  for (const body of ["1", "2", "3"]) await jobs.enqueue(syncs, body, { key: "ada" });
  await jobs.enqueue(syncs, "tomorrow", { key: "ada", delay: "1 day" });
  expect((await eddy(["pause", "syncs", "--key", "ada", "--broker", broker])).out).toContain("Paused key");
  expect(await jobs.drain()).toMatchObject({ acked: 0, leftDelayed: 3 });

  if (way === "command") {
    const { out } = await eddy(["clear", "syncs", "--state", "delayed", "--broker", broker]);
    expect(out).toBe("Deleted 1 job\n");
  } else {
    const routes = jobs.dashboard({ authorize: () => true });
    const headers = { "content-type": "application/json" };
    const init = { method: "POST", headers, body: '{"states":["delayed"]}' };
    const response = await routes(new Request("http://localhost/v1/queues/syncs/clear", init));
    expect(await response.json()).toMatchObject({ cleared: 1 });
  }
  await jobs.resumeKey(syncs, "ada");
  await jobs.drain();
  expect(ran.sort()).toEqual(["1", "2", "3"]);
  await jobs.close();
});
