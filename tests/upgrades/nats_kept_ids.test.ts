// needs: nats, history
/** Programs of 0.8.0, which keeps no ids, share a queue with today's. */
import { afterAll, expect, test } from "bun:test";
import { PermanentError, queue } from "../../runtimes/app/mod.ts";
import { appOn } from "../brokers/nats/keys/apps.ts";
import { natsForFile } from "../support/nats_fixture.ts";
import { forgetMessageIds } from "../support/nats_state.ts";
import { unpack } from "./stored/releases.ts";

const release = unpack("8ee1cb49");
afterAll(() => release[Symbol.dispose]());
const { NatsBroker: OlderBroker } = await import(`${release.root}/adapters/nats/mod.ts`);

const nats = natsForFile(undefined, { version: "newest" });
const IDS = ["done", "failed", "retrying", "waiting"];

test.each([
  ["today", "today", "0.8.0", IDS],
  ["today", "0.8.0", "today", ["retrying", "waiting"]],
  ["0.8.0", "today", "today", ["done", "failed", "retrying"]],
])("with producer %s and worker %s, the next producer (%s) finds %j taken", async (...row) => {
  await using stack = new AsyncDisposableStack();
  const work = queue(nats.name()).handle((job) => {
    if (job.id === "failed") throw new PermanentError("as planned");
    if (job.id === "retrying") return job.retry({ delay: "1h" });
  });
  const [producer, worker, next] = row.slice(0, 3).map((kind) => {
    const broker = kind === "0.8.0" ? new OlderBroker({ url: nats.server.url }) : nats.connect();
    return stack.adopt(appOn(broker, work), (app) => app.close());
  });
  const jobs = IDS.map((id) => ({ body: id, id }));
  const taken = async () =>
    (await next.enqueueMany(work, jobs)).filter(({ duplicate }) => duplicate).map(({ id }) => id);
  await producer.enqueueMany(work, jobs.slice(0, 3));
  expect(await worker.drain()).toMatchObject({ jobs: 3 });
  await producer.enqueueMany(work, jobs.slice(3));
  // The server's own window holds in every mix.
  expect(await taken()).toEqual(IDS);
  await forgetMessageIds(nats, work.name);
  expect(await taken()).toEqual(row[3]);
});
