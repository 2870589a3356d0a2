/** A dead letter with `unique` takes its id again when it returns to the queue. */
import { describe, expect, test } from "bun:test";
import { queue } from "../../../runtimes/app/mod.ts";
import { natsForFile } from "../../support/nats_fixture.ts";
import { meteredApp } from "./metered_app.ts";

const nats = natsForFile();

describe.each([
  ["redrive", (jobs, work) => jobs.redrive(work)],
  ["runNow", (jobs, work) => jobs.runNow(work, "sync")],
])("after %s", (_, revive) => {
  /** Revives the dead letter "old", after a newer job with its id has run. */
  async function revived(unique) {
    const ran = [];
    const work = queue(nats.name()).handle((job) => {
      if (ran.push(job.body) === 1) job.deadLetter("the service is down");
    });
    const { jobs } = meteredApp(nats, [work], { log() {} });
    const enqueue = (body) => jobs.enqueue(work, body, { id: "sync", key: "sync", unique });
    for (const body of ["old", "between"]) {
      await enqueue(body);
      await jobs.drain();
    }
    await revive(jobs, work);
    return { enqueue, drain: () => jobs.drain().then(() => ran.slice(2)) };
  }

  test("the latest job replaces it", async () => {
    const { enqueue, drain } = await revived("latest");
    await enqueue("new");
    expect(await drain()).toEqual(["new"]);
  });

  test("it keeps out a duplicate until it starts", async () => {
    const { enqueue, drain } = await revived("untilStarted");
    expect((await enqueue("new")).duplicate).toBe(true);
    expect(await drain()).toEqual(["old"]);
  });
});
