/** A consumer's numbers can differ from its stream's. The counts are right either way. */
import { describe, expect, test } from "bun:test";
import { take } from "../../../adapters/conformance/steps.ts";
import { queue } from "../../../runtimes/app/mod.ts";
import { eventually } from "../../support/eventually.ts";
import { natsForFile } from "../../support/nats_fixture.ts";
import { sized } from "../../support/sized.ts";
import { appOn } from "./keys/apps.ts";

/** Opens sockets on which this field of the server's replies is 0. It must have one digit. */
const zeroing = (field) => (url) => {
  const socket = new WebSocket(url);
  socket.addEventListener("message", ({ data }) => {
    const bytes = Buffer.from(data);
    for (const { index } of bytes.toString("latin1").matchAll(new RegExp(`(?<="${field}":)\\d`, "g")))
      bytes.write("0", index);
  });
  return socket;
};

describe.each(sized(["newest"], ["2.10", "newest"]))("nats-server %s", (version) => {
  const nats = natsForFile(undefined, { version });

  test.each([
    ["jobs that the consumer has not seen are ready", "num_pending", 0, 0],
    ["they are also ready beside a running job", "num_pending", 1, 1],
    ["an acked message that the stream still has is not ready", "num_ack_pending", 1, 0],
  ])("%s", async (_, field, claimed, running) => {
    const work = queue(nats.name()).handle(() => {});
    const jobs = appOn(nats.connect(), work);
    await jobs.drain();
    if (claimed > 0) {
      await jobs.enqueue(work, 0);
      const worker = await nats.open(work.name);
      await eventually(
        () => take(worker),
        ({ length }) => length > 0,
      );
    }
    await jobs.enqueueMany(work, [{ body: 1 }, { body: 2 }]);
    await eventually(
      () => nats.operator.api(`CONSUMER.LIST.EDDY_JOBS_${work.name}`),
      ({ consumers }) => consumers.some((one) => one.num_pending === 2),
    );
    const viewer = appOn(nats.connect({ openWebSocket: zeroing(field) }));
    expect(await viewer.counts(work)).toMatchObject({ ready: 2, running });
  });
});
