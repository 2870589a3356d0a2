/** A killed server can revive a value that was replaced, so a job's result must be written only once. */
import { describe, expect, test } from "bun:test";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { natsForFile } from "../../support/nats_fixture.ts";
import { DyingClient } from "../../support/nats_state.ts";
import { sized } from "../../support/sized.ts";
import { until } from "../../support/until.ts";

const OPTIONS = { keepDone: { for: "1h", most: 1_000_000 } };

describe.each(sized(["2.10"], ["2.10", "newest"]))("after a kill of nats-server %s", (version) => {
  const nats = natsForFile(undefined, { version });
  const appOn = (work, options) =>
    createJobs({
      broker: () => nats.connect({ ...options }),
      queues: [work],
      grace: 0,
      log() {},
    });

  test("a job stays deleted and its id free, wherever its worker had died while it ended", async () => {
    const work = queue(nats.name());
    const quiet = work.handle(() => {}, OPTIONS);
    await using stack = new AsyncDisposableStack();
    const jobs = stack.adopt(appOn(quiet), (one) => one.close());
    // The server revives nothing before the oldest entry.
    await jobs.enqueue(work, "stays");
    await jobs.drain();
    const ids = [];
    for (let writes = 0, hasSurvived = false; !hasSurvived; writes += 1) {
      const client = new DyingClient();
      const dies = work.handle(() => {
        client.writesLeft = writes;
      }, OPTIONS);
      const dying = appOn(dies, { openWebSocket: client.openWebSocket });
      const { id } = await jobs.enqueue(work, writes, { id: `job-${writes}` });
      hasSurvived = await client.survives(dying.drain());
      dying.close().catch(() => {});
      await client.expireLease(nats);
      await until("the job is done", () =>
        jobs.drain().then(async () => (await jobs.find(work, id))?.state === "done"),
      );
      expect(await jobs.delete(work, id)).toBe(true);
      ids.push(id);
    }
    await nats.kill();
    const later = stack.adopt(appOn(quiet), (one) => one.close());
    const found = await Promise.all(ids.map((id) => later.find(work, id)));
    expect(found.filter((job) => job?.state === "done")).toEqual([]);
    const again = await Promise.all(ids.map((id) => later.enqueue(work, 0, { id })));
    expect(again.filter(({ duplicate }) => duplicate)).toEqual([]);
    expect(ids.length).toBeGreaterThan(3);
  }, 120_000);
});
