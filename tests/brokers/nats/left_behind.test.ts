/** A parked message that outlives a crash is not counted, shown or run. */
import { afterEach, expect, test } from "bun:test";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { natsForFile } from "../../support/nats_fixture.ts";
import { sweep } from "../../support/nats_state.ts";

const nats = natsForFile(undefined, { version: "newest" });
const apps = [];
afterEach(() => Promise.all(apps.splice(0).map((jobs) => jobs.close())));

function appOf(work, broker = nats.server.url) {
  apps.push(createJobs({ broker, queues: [work], log() {} }));
  return apps.at(-1);
}

/** Each parks the job `a`, and ends its wait. `ends` is how often its handler then gets to the end. */
const KINDS = {
  "a signalled run": {
    define: (name, end) =>
      queue(name).workflow(async (run) => {
        await run.waitFor("paid", { timeout: "1 day" });
        end();
      }),
    leave: (jobs, work) => jobs.signal(work, "a", "paid"),
  },
  "a retry that runs early": {
    define: (name, end) =>
      queue(name).handle((job) => (job.attempt === 1 ? job.retry({ delay: "1 day" }) : end())),
    leave: (jobs, work) => jobs.runNow(work, "a"),
  },
  "a cancelled reminder": {
    define: (name, end) => queue(name).handle(end),
    delay: "1 day",
    leave: (jobs, work) => jobs.cancel(work, "a"),
    ends: 0,
  },
  "a redriven dead letter": {
    define: (name, end, failures = [new Error("Away")]) =>
      queue(name).handle(() => (failures.length > 0 ? Promise.reject(failures.pop()) : end()), {
        maxAttempts: 1,
      }),
    leave: (jobs, work) => jobs.redrive(work),
  },
};

/** Opens a socket that ends the call at its first deletion, as a crash would. */
function untilDeletion(reached) {
  return (url) => {
    const socket = new WebSocket(url);
    const send = socket.send.bind(socket);
    socket.send = (data) => (Buffer.from(data).includes("MSG.DELETE") ? reached() : send(data));
    return socket;
  };
}

test.each(["a signalled run", "a retry that runs early", "a redriven dead letter"])(
  "%s leaves nothing, if the server is killed between its copy and its deletion",
  async (kind) => {
    let ends = 0;
    const work = KINDS[kind].define(nats.name(), () => void ends++);
    const jobs = appOf(work);
    await jobs.enqueue(work, 1, { id: "a" });
    await jobs.drain();
    const { promise, resolve } = Promise.withResolvers();
    const broker = nats.connect({ openWebSocket: untilDeletion(resolve) });
    KINDS[kind]
      .leave(
        appOf(work, () => broker),
        work,
      )
      .catch(() => {});
    await promise;
    await broker.close();
    await nats.kill();

    const after = appOf(work);
    await after.drain();
    expect(ends).toBe(1);
    expect(await after.counts(work)).toMatchObject({ ready: 0, delayed: 0, running: 0, failed: 0 });
  },
);

test.each(["a signalled run", "a retry that runs early", "a cancelled reminder"])(
  "%s stays finished, if the killed server revives its message",
  async (kind) => {
    const { define, delay, leave, ends: expected = 1 } = KINDS[kind];
    let ends = 0;
    const work = define(nats.name(), () => void ends++);
    const stream = `EDDY_JOBS_${work.name}`;
    const jobs = appOf(work);
    // Two of these do not fit into one of the server's files.
    const fill = async () =>
      (await nats.operator.nc.jetstream().publish(`eddy.jobs.${work.name}.state.filler`, new Uint8Array(3e6)))
        .seq;
    const remove = (seq) => nats.operator.api(`STREAM.MSG.DELETE.${stream}`, { seq, no_erase: true });
    await jobs.enqueue(work, 0, { id: "waiting", delay: "1 day" });
    await sweep(nats, work.name);

    // The second file must outlast its messages, for its note of a deletion in the first.
    const [first, second] = [await fill(), await fill()];
    await remove(first);
    await jobs.enqueue(work, 1, { id: "a", delay });
    await jobs.drain();
    // All else leaves that file before the job does.
    const third = await fill();
    await remove(second);
    const { state: before } = await nats.operator.api(`STREAM.INFO.${stream}`, {
      subjects_filter: "*.*.*.state.*",
    });
    for (const filter of Object.keys(before.subjects).filter((one) => !one.endsWith("filler")))
      await nats.operator.api(`STREAM.PURGE.${stream}`, { filter });
    await leave(jobs, work);
    await remove(third);
    await jobs.drain();
    await jobs.close();
    await nats.kill();

    const { state } = await nats.operator.api(`STREAM.INFO.${stream}`, { subjects_filter: "*.*.*.later.>" });
    expect(Object.keys(state.subjects)).toHaveLength(2);
    const after = appOf(work);
    expect((await after.peek(work, { state: "delayed" })).jobs.map(({ id }) => id)).toEqual(["waiting"]);
    await after.drain();
    expect(await after.counts(work)).toMatchObject({ ready: 0, delayed: 1, running: 0 });
    expect(ends).toBe(expected);
  },
);
