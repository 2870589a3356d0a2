/** An id does not depend on the server's memory. The conformance cases have the other rules. */
import { afterEach, describe, expect, test } from "bun:test";
import { job as newJob } from "../../../adapters/conformance/steps.ts";
import { createJobs, every, jobFor, PermanentError, queue, schedules } from "../../../runtimes/app/mod.ts";
import { natsForFile } from "../../support/nats_fixture.ts";
import { aged, forgetMessageIds, kindsIn } from "../../support/nats_state.ts";
import { tapped } from "../../support/nats_tap.ts";
import { sized } from "../../support/sized.ts";
import { until } from "../../support/until.ts";
import { eddy, scratch } from "../../surfaces/cli/process.ts";
import { untilEmpty } from "./keys/apps.ts";

const apps = [];
const closeApps = () => Promise.all(apps.splice(0).map((app) => app.close()));
afterEach(closeApps);

function appAt(broker, queues, more = {}) {
  apps.push(createJobs({ broker, queues, log() {}, ...more }));
  return apps.at(-1);
}

/** Enqueues a job for each id. Returns the ids that were free. */
async function added(app, to, ...ids) {
  const results = await app.enqueueMany(
    to,
    ids.map((id) => ({ body: id, id })),
  );
  return results.filter(({ duplicate }) => !duplicate).map(({ id }) => id);
}

function asNamed(job) {
  if (job.id === "failed") throw new PermanentError("as planned");
  if (job.id === "retrying") return job.retry({ delay: "1h" });
}

describe.each(sized(["newest"], ["2.10", "newest"]))("nats-server %s", (version) => {
  const nats = natsForFile(undefined, { version });
  const keeping = (...queues) => appAt(nats.server.url, queues);

  test.each(["url", "tcpUrl"])("over its %s, ids outlast a restart, and a cancel frees them", async (url) => {
    const work = queue(nats.name()).handle(asNamed);
    const open = () => appAt(nats.server[url], [work]);
    const [before, worker] = [open(), open()];
    await added(before, work, "done", "failed", "retrying");
    await worker.start();
    await until("all three have run", async () => {
      const { ready, running, delayed, failed } = await before.counts(work);
      return ready + running === 0 && delayed + failed === 2;
    });
    await worker.close();
    await added(before, work, "waiting", "cancelled");
    await before.cancel(work, "cancelled");
    await closeApps();
    await nats.server.shutDown();
    await nats.kill();

    const jobs = open();
    const ids = ["done", "failed", "retrying", "waiting", "cancelled"];
    expect(await added(jobs, work, ...ids)).toEqual(["cancelled"]);
    await jobs.redrive(work);
    expect(await added(jobs, work, ...ids)).toEqual([]);
    const states = await Promise.all(ids.map(async (id) => (await jobs.find(work, id))?.state));
    expect(states).toEqual([undefined, "ready", "delayed", "ready", "ready"]);
    for (const id of ids) await jobs.cancel(work, id);
    expect(await added(jobs, work, ...ids)).toEqual(ids.slice(1));
  });

  test("the ids of follow-ups and of a workflow's jobs are kept", async () => {
    const mails = queue(nats.name()).handle(() => {});
    const plain = queue(nats.name()).handle((job) => job.enqueue(mails, null, { id: "follow-up" }));
    const runs = queue(nats.name()).workflow((run) => run.enqueue(mails, null, { id: "sent" }));
    const jobs = keeping(plain, runs);
    for (const to of [plain, runs]) await jobs.enqueue(to, null);
    await jobs.drain();
    const worker = keeping(mails);
    expect(await worker.drain()).toMatchObject({ jobs: 2 });
    await forgetMessageIds(nats, mails.name);
    expect(await added(worker, mails, "follow-up", "sent")).toEqual([]);
  });

  test.each(["done", "failed"])(
    "the stream's longer window does not prolong the id of a %s job",
    async (id) => {
      const work = queue(nats.name(), { dedupeWindow: 100 }).handle(asNamed);
      const producers = [keeping(work), keeping(work), keeping(work)];
      // This worker has the default window, and raises the stream's to that.
      const worker = keeping(queue(work.name).handle(asNamed));
      await worker.drain();
      for (let round = 0; round < 3; round += 1) {
        const race = () => Promise.all(producers.map((one) => added(one, work, id)));
        await until("the id is free", async () => (await race()).flat().length > 0);
        expect(await worker.drain()).toMatchObject({ jobs: 1 });
      }
    },
  );

  test("a run keeps its id for as long as keepDone says, also past a shorter window", async () => {
    const workflow = queue(nats.name()).workflow(asNamed, { keepDone: { for: "1 day" } });
    const jobs = keeping(workflow);
    const runs = queue(workflow.name, { dedupeWindow: 100 });
    await added(jobs, runs, "done", "failed");
    await jobs.drain();
    await Bun.sleep(300);
    await forgetMessageIds(nats, runs.name);
    expect(await added(jobs, runs, "done", "failed")).toEqual([]);
  });

  test.each(["before", "after"])(
    "an enqueue that stops %s its record and is repeated late runs once",
    async (when) => {
      const work = queue(nats.name()).handle(() => {});
      const [jobs, opened] = [keeping(work), await nats.open(work.name)];
      const send = () => opened.enqueue("request", [newJob("a", { dedupe: true, body: "1" })]);
      await send();
      if (when === "before") await nats.operator.api(`STREAM.PURGE.EDDY_STATE_${work.name}`);
      await forgetMessageIds(nats, work.name);
      expect(await send()).toEqual([{ id: "a", duplicate: false }]);
      if (when === "after") expect(await jobs.counts(work)).toMatchObject({ ready: 1 });
      expect(await jobs.drain()).toMatchObject({ jobs: 1 });
    },
  );

  test("a cancelled group leaves the window of its last job's id alone", async () => {
    const work = queue(nats.name()).handle(() => {});
    const jobs = keeping(work);
    await added(jobs, work, "report");
    await jobs.drain();
    await jobs.enqueueMany(work, [{ body: 1 }], { whenDone: jobFor(work, 2, { id: "report" }) });
    await jobs.cancel(work, "report");
    await forgetMessageIds(nats, work.name);
    expect(await added(jobs, work, "report")).toEqual([]);
  });

  test("eddy move takes ids in and out, and drops a job whose id is taken", async () => {
    await using folder = await scratch();
    const work = queue(nats.name()).handle(asNamed);
    const [first, last] = ["first", "last"].map((name) => `sqlite:${folder.path}/${name}.sqlite`);
    const move = async (from, to) =>
      expect(await eddy(["move", work.name, "--from", from, "--to", to])).toMatchObject({ code: 0 });
    const [source, jobs] = [appAt(first, [work]), keeping(work)];
    await added(source, work, "retrying");
    await source.drain();
    await added(source, work, "moved", "done", "waiting");
    await added(jobs, work, "done");
    await jobs.drain();
    await added(jobs, work, "waiting");

    await move(first, nats.server.url);
    expect(await added(jobs, work, "moved", "retrying")).toEqual([]);
    expect(await jobs.drain()).toMatchObject({ jobs: 2 });
    expect(await added(jobs, work, "moved", "leaves")).toEqual(["leaves"]);

    await move(nats.server.url, last);
    expect(await added(appAt(last, [work]), work, "leaves", "retrying")).toEqual([]);
    expect(await added(jobs, work, "moved", "leaves", "retrying")).toEqual(["leaves", "retrying"]);
    await closeApps();
  });

  test("a batch that arrives again adds nothing, and its dead letter ends no window", async () => {
    const work = queue(nats.name()).handle(() => {});
    const [jobs, target] = [keeping(work), await nats.open(work.name)];
    const moved = (id, more) => ({
      ...newJob(id, { dedupe: true, body: "1" }),
      attempts: 0,
      enqueuedAt: 1,
      ...more,
    });
    const batch = { id: "first", jobs: [moved("a"), moved("a"), moved("b")] };
    expect([await target.moveIn(batch), await target.moveIn(batch)]).toEqual([2, 2]);
    expect(await jobs.drain()).toMatchObject({ jobs: 2 });
    await forgetMessageIds(nats, work.name);
    expect(await target.moveIn(batch)).toBe(2);
    expect(await target.moveIn({ id: "second", jobs: [moved("a", { diedAt: 2 })] })).toBe(1);
    expect(await added(jobs, work, "a", "b")).toEqual([]);
    expect(await jobs.counts(work)).toMatchObject({ ready: 0, failed: 1 });
  });

  test("crons alone remove what kept ids leave behind", async () => {
    const work = queue(nats.name()).handle(() => {}, { concurrency: 10 });
    const producer = keeping(work);
    const cron = async () => {
      const jobs = appAt(() => nats.connect({ openWebSocket: aged }), [work]);
      await jobs.drain({ budget: { maxTime: "50s" } });
      await jobs.close();
      return (await kindsIn(nats, work.name)).length;
    };
    const length = sized(50, 500);
    for (let round = 0; round < 3; round += 1) {
      await added(producer, work, ...Array.from({ length }, (_, n) => `${round}-${n}`));
      await producer.cancel(work, `${round}-0`);
      expect(await cron()).toBeLessThanOrEqual(2 * length);
    }
    expect(await cron()).toBe(0);
  });

  test("jobs without ids take one message and one ack, and no state", async () => {
    let sent = "";
    const work = queue(nats.name()).handle(() => {});
    const openWebSocket = tapped((text) => (sent += text));
    const jobs = appAt(() => nats.connect({ openWebSocket }), [work]);
    await jobs.enqueue(work, 0);
    sent = "";
    for (let n = 1; n < 20; n += 1) await jobs.enqueue(work, n);
    // A late reply makes the client repeat a message.
    const distinct = (pattern) => [...new Set(sent.match(pattern))];
    expect(distinct(/(?<=^H?PUB )\S+/gm)).toEqual([`eddy.jobs.${work.name}`]);
    expect(distinct(/^Nats-Msg-Id: .*/gm)).toHaveLength(19);
    await jobs.drain();
    expect(distinct(/(?<=^PUB )\S+(?=.*\r\n\+ACK)/gm)).toHaveLength(20);
    expect((await nats.operator.api("STREAM.NAMES")).streams).not.toContain(`EDDY_STATE_${work.name}`);
  });

  test("the ids that Eddy gives to occurrences and to a workflow's jobs get no record", async () => {
    const ran = new Set();
    const mails = queue(nats.name()).handle(({ body }) => void ran.add(body));
    const runs = queue(nats.name()).workflow(async (run) => {
      await run.enqueue(mails, "sent");
      await run.step("saves", () => 1);
      await run.step("waits", () => until("the save has sent the job", () => ran.has("sent")));
    });
    const jobs = appAt(nats.server.url, [mails, runs], {
      schedules: schedules(every("tick", "1s", mails, "tick")),
    });
    await jobs.enqueue(runs, null);
    await jobs.start();
    await until("both have run", () => ran.size === 2);
    await untilEmpty(jobs, runs.name);
    expect(await kindsIn(nats, mails.name)).not.toContain("job");
  });

  test("a job that is done is found without a search of the backlog", async () => {
    let sent = "";
    const work = queue(nats.name()).handle(() => 1, { keepDone: { for: "1h" } });
    const openWebSocket = tapped((text) => (sent += text));
    const jobs = appAt(() => nats.connect({ openWebSocket }), [work]);
    await added(jobs, work, "done");
    await jobs.drain();
    await jobs.enqueue(work, null);
    sent = "";
    expect(await jobs.find(work, "done")).toMatchObject({ state: "done" });
    expect(sent).not.toContain("MSG.GET.EDDY_JOBS");
  });
});
