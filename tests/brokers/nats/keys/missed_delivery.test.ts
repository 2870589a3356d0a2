/** The server's count and timing of deliveries are inexact. A job's record still knows which ones ran it. */
import { describe, expect, setDefaultTimeout, test } from "bun:test";
import { queue } from "../../../../runtimes/app/mod.ts";
import { natsForFile } from "../../../support/nats_fixture.ts";
import { DyingClient } from "../../../support/nats_state.ts";
import { losing } from "../../../support/nats_tap.ts";
import { until } from "../../../support/until.ts";
import { appOn, insist } from "./apps.ts";

setDefaultTimeout(60_000);

const nats = natsForFile();
/** Enough to hit the job's record. A claim also reads for the key's rate and for a sweep. */
const FAILED_READS = 6;
const FAILURE = { error: { code: 500, err_code: 10051, description: "failed" } };

/** A job's worker dies. The next claim cannot read the job's record, and releases it. */
async function afterCrashAndRelease(mishap, limits) {
  const isEarly = mishap === "an early return";
  const attempts = [];
  const work = queue(nats.name());
  const options = { limits, lease: "4s", requestTimeoutMs: 1_000 };
  const client = new DyingClient();
  const dies = work.handle((job) => {
    attempts.push(job.attempt);
    client.writesLeft = 0;
  }, options);
  const dying = appOn(nats.connect({ openWebSocket: client.openWebSocket }), dies);
  let hasJob = false;
  let reads = 0;
  const fails = (subject) => hasJob && subject.includes("MSG.GET.EDDY_STATE") && ++reads <= FAILED_READS;
  const openWebSocket = (url) => {
    const socket = losing(fails, FAILURE)(url);
    socket.addEventListener("message", ({ data }) => {
      hasJob ||= new TextDecoder().decode(data).includes("$JS.ACK.");
    });
    return socket;
  };
  const jobs = appOn(nats.connect());
  const next = appOn(
    nats.connect({ openWebSocket }),
    work.handle((job) => void attempts.push(job.attempt), options),
  );
  try {
    await insist(() => dying.drain());
    const { id } = await jobs.enqueue(work, "once", { key: "a" });
    if (!isEarly) {
      const pull = `$JS.API.CONSUMER.MSG.NEXT.EDDY_JOBS_${work.name}.eddy_normal`;
      const { reply } = await nats.operator.nc.request(pull, "1", { noMux: true, timeout: 10_000 });
      await nats.operator.publish(reply, "-NAK");
    }
    await dying.start();
    await client.survives(new Promise(() => {}));
    // A restarted server can end a lease early.
    if (isEarly) await client.expireLease(nats);
    await next.start();
    await until("the job has run or waits", async () => {
      return attempts.length > 1 || (await insist(() => jobs.find(work, id)))?.state === "delayed";
    });
    expect(reads).toBeGreaterThan(FAILED_READS);
    return attempts;
  } finally {
    await Promise.allSettled([dying.close(), next.close(), jobs.close()]);
  }
}

describe.each(["a missed delivery", "an early return"])("after %s", (mishap) => {
  test("the crash still uses an attempt", async () => {
    expect(await afterCrashAndRelease(mishap, { perKey: { running: 1 } })).toEqual([1, 2]);
  });

  test("the next attempt waits for the key's rate", async () => {
    expect(await afterCrashAndRelease(mishap, { perKey: { rate: { jobs: 1, per: "1h" } } })).toEqual([1]);
  });
});
