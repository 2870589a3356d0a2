/** A run asks for its signals when they are a second old. The time that its claim has waited does not count. */
import { expect, test } from "bun:test";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { natsForFile } from "../../support/nats_fixture.ts";
import { tapped } from "../../support/nats_tap.ts";
import { until } from "../../support/until.ts";

const nats = natsForFile();

test("a run that an idle worker gets does not look itself up before its first step", async () => {
  let [sent, sentBeforeStep] = ["", undefined];
  const runs = queue(nats.name()).workflow(async (run) => {
    await run.step("first", () => {
      sentBeforeStep ??= sent;
    });
  });
  const broker = nats.connect({ openWebSocket: tapped((text) => (sent += text)) });
  const worker = createJobs({ broker: () => broker, queues: [runs], log() {} });
  const producer = createJobs({ broker: () => nats.connect(), log() {} });
  try {
    await worker.start();
    await until("a claim waits", () => /MSG\.NEXT.*\r\n.*"expires":\d{10}/.test(sent));
    await Bun.sleep(1_200);
    await producer.enqueue(runs, 0, { id: "order" });
    await until("the step has begun", () => sentBeforeStep !== undefined);
    expect(sentBeforeStep).toContain(".job.order.");
    expect(sentBeforeStep).not.toContain(".job.order.*");
  } finally {
    await Promise.all([worker.close(), producer.close()]);
  }
}, 60_000);
