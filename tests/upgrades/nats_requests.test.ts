// needs: nats, history
/** Plain jobs send no more messages than in the release whose NATS adapter had only those. */
import { expect, test } from "bun:test";
import { ACK, DEAD, job, leaseId, put, RELEASE, settle } from "../../adapters/conformance/steps.ts";
import type { Broker, Verdict } from "../../src/broker.ts";
import { LONG, natsForFile } from "../support/nats_fixture.ts";
import { tapped } from "../support/nats_tap.ts";
import { ROOT, unpack } from "./stored/releases.ts";

const nats = natsForFile();
const saved = JSON.stringify({ version: 1_000_001, failure: { message: "down", attempt: 1, at: 1 } });
const LIVES: Verdict[][] = [
  [ACK],
  [
    { kind: "retry", delayMs: 0, saved },
    { kind: "retry", delayMs: 5, saved },
    { ...DEAD, saved },
  ],
  [RELEASE, ACK],
];
/** How often a claim polls depends on timing. */
const POLLS = /CONSUMER|STREAM\.INFO\.EDDY_JOBS/;

async function requestsOf(root: string) {
  const { NatsBroker } = await import(`${root}/adapters/nats/mod.ts`);
  let sent = "";
  const broker: Broker = new NatsBroker({
    url: nats.server.url,
    openWebSocket: tapped((text) => (sent += text)),
  });
  const queue = broker.queue(nats.name(), LONG);
  await queue.open();
  await queue.claim({ leaseId: leaseId(), max: 1, waitMs: 0 });
  sent = "";
  for (const life of LIVES) {
    await put(queue, job("a"));
    for (const verdict of life) {
      const { deliveries } = await queue.claim({ leaseId: leaseId(), max: 1, waitMs: 10_000 });
      await queue.renew(deliveries.map((one) => one.leaseId));
      expect(await settle(queue, deliveries, verdict)).toEqual(["done"]);
    }
  }
  await broker.close();
  const subjects = [...sent.matchAll(/^H?PUB (\S+)/gm)].map(([, subject = ""]) =>
    subject.replace(/\d+/g, "N").replace(/\.later\..+\.later\./, ".later."),
  );
  return subjects.filter((subject) => !POLLS.test(subject));
}

test("jobs that are renewed, acked, retried, delayed, released and dead-lettered", async () => {
  using release = unpack("e183adf3");
  const before = await requestsOf(release.root);
  expect(before.length).toBeGreaterThan(20);
  // The release needed two messages to read the server's clock.
  const clock = before.indexOf("eddy.jobs.queue-N.state.clock");
  expect(await requestsOf(ROOT)).toEqual(before.toSpliced(clock, 2));
});
