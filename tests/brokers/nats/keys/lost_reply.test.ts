// needs: nats
/** A job's record follows its message, so an enqueue that breaks off can leave a job that nothing lists. */
import { expect, test } from "bun:test";
import { NatsBroker } from "../../../../adapters/nats/mod.ts";
import { createJobs, queue } from "../../../../runtimes/app/mod.ts";
import { natsForFile } from "../../../support/nats_fixture.ts";
import { gated } from "../../../support/nats_tap.ts";

const nats = natsForFile();
const LOST = { message: "PUB eddy.jobs.NAME.later.", record: "PUB eddy.state.NAME.job." };

/** Returns the enqueue that was cut before it sent a frame, after another one has taken its id. */
async function overtaken(stack, syncs, frame, first, second) {
  const appOn = (broker) =>
    stack.adopt(createJobs({ broker, requestTimeout: "20s", log() {} }), (one) => one.close());
  const [reached, goOn] = [Promise.withResolvers(), Promise.withResolvers()];
  let socket: WebSocket | undefined;
  const holdFrame = (text) => {
    if (!text.includes(frame.replace("NAME", syncs.name))) return undefined;
    reached.resolve();
    return goOn.promise;
  };
  const openWebSocket = (url) => {
    socket = gated(socket ? () => goOn.promise : holdFrame)(url);
    return socket;
  };
  const { url } = nats.server;
  const enqueuing = appOn(() => new NatsBroker({ url, openWebSocket })).enqueue(syncs, "first", first);
  await reached.promise;
  socket.close();
  const other = appOn(url);
  expect(await other.enqueue(syncs, "second", second)).toMatchObject({ duplicate: false });
  goOn.resolve();
  return { enqueuing, other };
}

test.each(Object.keys(LOST).flatMap((lost) => ["latest", "untilStarted"].map((unique) => [lost, unique])))(
  "an enqueue that loses its %s, and then its id to another key, leaves no job with %s",
  async (lost, unique) => {
    await using stack = new AsyncDisposableStack();
    const syncs = queue(nats.name());
    const optionsOf = (key) => ({ id: "contact-7", key, unique, delay: "1h" });
    const { enqueuing, other } = await overtaken(stack, syncs, LOST[lost], optionsOf("a"), optionsOf("b"));
    await expect(enqueuing).rejects.toThrow("another key");
    expect(await other.counts(syncs)).toMatchObject({ ready: 0, delayed: 1 });
    expect(await other.find(syncs, "contact-7")).toMatchObject({ key: "b" });
  },
);

test.each(Object.keys(LOST))(
  "an enqueue that loses its %s, and is a duplicate, leaves no job",
  async (lost) => {
    await using stack = new AsyncDisposableStack();
    const syncs = queue(nats.name());
    const options = { id: "contact-7", key: "a", unique: "untilStarted", delay: "1h" };
    const { enqueuing, other } = await overtaken(stack, syncs, LOST[lost], options, options);
    expect(await enqueuing).toMatchObject({ duplicate: true });
    expect(await other.counts(syncs)).toMatchObject({ ready: 0, delayed: 1 });
  },
);
