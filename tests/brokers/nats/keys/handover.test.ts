/** A worker reads an ordered key's line beside its verdict, so the line may change before that is written. */
import { expect, test } from "bun:test";
import { createJobs, queue } from "../../../../runtimes/app/mod.ts";
import { natsForFile } from "../../../support/nats_fixture.ts";
import { until } from "../../../support/until.ts";

const nats = natsForFile();

/** Runs the key's jobs, and calls `meanwhile` between the reads and the first verdict. Returns the bodies. */
async function runWith(bodies: string[], last: string, meanwhile) {
  const ran: string[] = [];
  const mails = queue(nats.name()).handle(({ body }) => void ran.push(body), {
    limits: { perKey: { ordered: true } },
  });
  const jobs = createJobs({ broker: () => nats.connect(), log() {} });
  let hasHeld = false;
  const openWebSocket = (url: string) => {
    const socket = new WebSocket(url);
    const send = socket.send.bind(socket);
    let sending: Promise<unknown> = Promise.resolve();
    socket.send = (data) => {
      const bytes = Buffer.from(new Uint8Array(data));
      const text = bytes.toString("latin1");
      const isVerdict = !hasHeld && text.includes('"state":"done"');
      const at = isVerdict ? text.lastIndexOf("HPUB ", text.indexOf('"state":"done"')) : bytes.length;
      hasHeld ||= isVerdict;
      sending = sending.then(async () => {
        send(bytes.subarray(0, at));
        if (!isVerdict) return;
        await meanwhile(jobs, mails);
        send(bytes.subarray(at));
      });
    };
    return socket;
  };
  const worker = createJobs({ broker: () => nats.connect({ openWebSocket }), queues: [mails], log() {} });
  await using stack = new AsyncDisposableStack();
  for (const app of [jobs, worker]) stack.defer(() => app.close());
  await jobs.enqueueMany(
    mails,
    bodies.map((body) => ({ body, id: body, key: "ada" })),
  );
  await worker.start();
  await until(`${last} has run`, () => ran.includes(last));
  await until("no job is left", async () => {
    const { ready, running } = await jobs.counts(mails);
    return ready + running === 0;
  });
  return ran;
}

test("the key goes on after a cancel of the job that was read", async () => {
  const ran = await runWith(["a", "b", "c"], "c", (jobs, mails) => jobs.cancel(mails, "b"));
  expect(ran).toEqual(["a", "c"]);
}, 120_000);

test("a job that is enqueued in its place gets the turn", async () => {
  const ran = await runWith(["a", "b"], "c", async (jobs, mails) => {
    await jobs.cancel(mails, "b");
    await jobs.enqueue(mails, "c", { key: "ada" });
  });
  expect(ran).toEqual(["a", "c"]);
}, 120_000);
