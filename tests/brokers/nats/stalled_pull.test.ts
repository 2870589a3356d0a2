/** A server that stalls while it delivers has not run out of jobs. */
import { expect, test } from "bun:test";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { natsForFile } from "../../support/nats_fixture.ts";
import { until } from "../../support/until.ts";

const nats = natsForFile();

test("a claim that gives up on the rest of its jobs says that more may be ready", async () => {
  let hasStalled = false;
  // The server sends two jobs and then nothing, not even a status.
  const openWebSocket = (url) => {
    const socket = new WebSocket(url);
    const send = socket.send.bind(socket);
    socket.send = (data) => {
      const text = Buffer.from(data).toString("latin1");
      const changed = hasStalled
        ? text
        : text.replace(/\{"batch":5,.*\}/, ({ length }) => '{"batch":2}'.padEnd(length));
      hasStalled ||= changed !== text;
      send(Buffer.from(changed, "latin1"));
    };
    return socket;
  };
  const broker = nats.connect({ openWebSocket });
  const work = queue(nats.name()).handle(() => {}, { prefetch: 5, concurrency: 1 });
  const claims = [];
  const on = (event) => void (event.type === "claimed" && claims.push(event));
  const jobs = createJobs({ broker: () => broker, queues: [work], on });
  try {
    await jobs.enqueueMany(
      work,
      Array.from({ length: 5 }, (_, body) => ({ body })),
    );
    await jobs.start();
    await until("all jobs have come", () => claims.reduce((sum, { got }) => sum + got, 0) === 5);
    expect(claims[0]).toMatchObject({ asked: 5, got: 2, nextDueMs: 0 });
  } finally {
    await jobs.close();
  }
}, 60_000);
