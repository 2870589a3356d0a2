import { expect, test } from "bun:test";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { scratch } from "./process.ts";
import { eddy } from "./warm_process.ts";

test("a paused key stays paused at the new broker, and a resume there runs all of its jobs", async () => {
  await using folder = await scratch();
  const ran: string[] = [];
  const syncs = queue<string>("syncs").handle((job) => void ran.push(job.body));
  const [from, to] = ["a", "b"].map((name) => `sqlite:${folder.file(name)}`);
  const [before, after] = [from, to].map((broker) => createJobs({ queues: [syncs], broker }));
  for (const body of ["1", "2", "3"]) await before!.enqueue(syncs, body, { key: "ada" });
  await before!.enqueue(syncs, "tomorrow", { key: "ada", delay: "1 day" });
  await before!.pauseKey(syncs, "ada");
  expect(await before!.drain()).toMatchObject({ acked: 0, leftDelayed: 3 });

  const move = async () => (await eddy(["move", "--from", from!, "--to", to!])).out;
  expect(await move()).toBe("Moved 4 jobs of syncs\n");
  await after!.drain();
  expect([ran, await after!.pausedKeys(syncs)]).toEqual([[], [{ key: "ada" }]]);
  await after!.resumeKey(syncs, "ada");
  await move();
  await after!.drain();
  expect(ran.sort()).toEqual(["1", "2", "3"]);
  await Promise.all([before!.close(), after!.close()]);
});
