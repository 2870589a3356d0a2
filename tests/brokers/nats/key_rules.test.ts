/** The rules for keys that NATS refuses, and those that it keeps together with a rate or a delay. */
import { expect, test } from "bun:test";
import { ACK, settle, take, takeDue } from "../../../adapters/conformance/steps.ts";
import { queue } from "../../../runtimes/app/mod.ts";
import { eventually } from "../../support/eventually.ts";
import { natsForFile } from "../../support/nats_fixture.ts";
import { fill, meteredApp } from "./metered_app.ts";

const nats = natsForFile();

test("perKey.running over 100 is refused at start, also in an idle queue", async () => {
  const perKey = { running: 101 };
  const work = queue(nats.name());
  await meteredApp(nats, [work.handle(() => {})]).jobs.drain();
  await expect(
    meteredApp(nats, [work.handle(() => {}, { limits: { perKey } })]).jobs.drain(),
  ).rejects.toThrow("takes at most 100");
});

test.each([
  [undefined, 12],
  [{ perKey: { running: 4 } }, 4],
  [{ perKey: { running: 100 } }, 100],
])("under %j, %d jobs of one key run at once", async (limits, count) => {
  const all = Promise.withResolvers();
  let started = 0;
  const handler = () => (++started === count ? all.resolve() : all.promise);
  const work = queue(nats.name()).handle(handler, { concurrency: count, limits });
  const { jobs } = meteredApp(nats, [work]);
  await fill(jobs, work, count, (n) => ({ body: n, key: "one" }));
  expect(await jobs.drain()).toMatchObject({ jobs: count, acked: count });
});

test("a key's jobs keep the order of calls that overlap, and of equal delays", async () => {
  const ran = [];
  const work = queue(nats.name()).handle((job) => void ran.push(job.body), {
    limits: { perKey: { ordered: true } },
  });
  const { jobs } = meteredApp(nats, [work]);
  await Promise.all(
    [0, 1, 2, 3].map((n) => jobs.enqueue(work, n, { key: "a.*>", ...(n % 2 === 0 && { id: `j${n}` }) })),
  );
  await fill(jobs, work, 20, (n) => ({ body: 4 + n, key: "a.*>", delay: 20 }));
  await eventually(
    () => jobs.counts(work),
    ({ ready }) => ready === 24,
  );
  await jobs.drain();
  expect(ran).toEqual([...Array(24).keys()]);
});

test("the undo of a cancelled run passes the queue's rate, and the jobs in its key's line", async () => {
  const undone = [];
  const order = queue(nats.name()).workflow(
    async (run) => {
      await run.step("pay", () => 1, { undo: () => void undone.push(run.body) });
      await run.sleep("wait", "1d");
    },
    { limits: { rate: { jobs: 1, per: "1d" } } },
  );
  const { jobs } = meteredApp(nats, [order]);
  for (const id of ["a", "b", "c"]) await jobs.enqueue(order, id, { id, key: "one" });
  await jobs.drain();
  await jobs.cancel(order, "a");
  await jobs.drain();
  expect(undone).toEqual(["a"]);
});

test("a key's next job does not wait for the ack of a slow job beside it", async () => {
  const last = Promise.withResolvers();
  const options = {
    concurrency: 3,
    lease: "1h",
    settleWithinMs: 600_000,
    limits: { perKey: { ordered: true } },
  };
  const work = queue(nats.name()).handle(
    ({ body }) => (body === 0 ? last.promise : body === 5 && last.resolve()),
    options,
  );
  const { jobs } = meteredApp(nats, [work]);
  await fill(jobs, work, 6, (n) => ({ body: n, key: n === 0 ? "slow" : "quick" }));
  expect(await jobs.drain()).toMatchObject({ jobs: 6, acked: 6 });
});

test("an enqueue does not download the large job that waits before it", async () => {
  const work = queue(nats.name());
  await fill(meteredApp(nats).jobs, work, 2, () => ({ body: "x".repeat(300_000), key: "one" }));
  const { jobs, received } = meteredApp(nats);
  await jobs.enqueue(work, 1, { key: "one" });
  expect(received.bytes).toBeLessThan(50_000);
});

test("a key with two turns makes its next job ready while one is ready", async () => {
  const work = queue(nats.name());
  const worker = await nats.open(work.name, {}, { rules: { perKey: { running: 2 } } });
  await fill(meteredApp(nats).jobs, work, 5, (n) => ({ body: n, key: "one" }));
  const first = await eventually(
    () => take(worker, 1),
    ({ length }) => length > 0,
  );
  await settle(worker, first, ACK);
  const subjects_filter = `eddy.jobs.${work.name}.keys.>`;
  const { state } = await nats.operator.api(`STREAM.INFO.EDDY_JOBS_${work.name}`, { subjects_filter });
  expect(Object.values(state.subjects)).toEqual([2]);
});

test("a refill of large jobs copies about a megabyte at once", async () => {
  const work = queue(nats.name());
  const { jobs } = meteredApp(nats);
  for (let n = 0; n < 30; n += 1) await jobs.enqueue(work, "x".repeat(100_000), { key: "one" });
  const unanswered = { now: 0, most: 0 };
  const openWebSocket = (url) => {
    const socket = new WebSocket(url);
    const send = socket.send.bind(socket);
    socket.send = (data) => {
      unanswered.now += data.byteLength;
      unanswered.most = Math.max(unanswered.most, unanswered.now);
      send(data);
    };
    socket.addEventListener("message", () => (unanswered.now = 0));
    return socket;
  };
  const worker = await nats.open(work.name, { openWebSocket }, { requestTimeoutMs: 120_000 });
  await takeDue(worker, 1);
  expect(unanswered.most).toBeWithin(200_000, 1_500_000);
});

test("a cancel by key ends a long line, and no other key's job", async () => {
  const ran = [];
  const work = queue(nats.name()).handle((job) => void ran.push(job.body));
  const { jobs } = meteredApp(nats, [work]);
  await fill(jobs, work, 151, (n) => ({ body: n, key: n === 70 ? "stays" : "leaves" }));
  expect(await jobs.bulk("cancel", { key: "leaves" })).toMatchObject({ changed: 150, refused: [] });
  await jobs.drain();
  expect(ran).toEqual([70]);
});
