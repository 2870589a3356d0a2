/** The order of keys' jobs that come due, return or are cancelled together. */
import { describe, expect, test } from "bun:test";
import { queue } from "../../../../runtimes/app/mod.ts";
import { eventually } from "../../../support/eventually.ts";
import { natsForFile } from "../../../support/nats_fixture.ts";
import { cronOf, fill, meteredApp } from "../metered_app.ts";
import { appOn } from "./apps.ts";

const ORDERED = { limits: { perKey: { ordered: true } } };
const upTo = (count) => [...Array(count).keys()];

describe.each(["2.10", "newest"])("nats-server %s", (version) => {
  const nats = natsForFile(undefined, { version });

  async function fillWithDue(work, count, jobAt) {
    const { jobs } = meteredApp(nats);
    await fill(jobs, work, count, (n) => ({ body: n, delay: 1, ...jobAt(n) }));
    await eventually(
      () => jobs.counts(work),
      ({ ready }) => ready === count,
    );
    return jobs;
  }

  test.each([6, 600])("of %d due jobs, none is passed by a higher priority", async (count) => {
    const ran = [];
    const step = count / 6;
    const work = queue(nats.name()).handle(({ key, body }) => {
      if (key === "a") ran.push(body / step);
    }, ORDERED);
    await fillWithDue(work, count, (n) => ({
      key: n % step === 0 ? "a" : "b",
      priority: n === 4 * step ? "high" : "normal",
    }));
    while (ran.length < 6) await cronOf(nats, [work], { maxJobs: 5 });
    expect(ran).toEqual(upTo(6));
  });

  test("ordered jobs start before all due ones have joined their lines", async () => {
    const ran = [];
    const work = queue(nats.name()).handle(({ body }) => void ran.push(body), ORDERED);
    await fillWithDue(work, 800, () => ({ key: "a" }));
    await cronOf(nats, [work], { maxJobs: 1 });
    expect(ran).toEqual([0]);
    const subjects_filter = `eddy.jobs.${work.name}.later.>`;
    const { total } = await nats.operator.api(`STREAM.INFO.EDDY_JOBS_${work.name}`, { subjects_filter });
    expect(total).toBeGreaterThan(0);
  });

  test("a drain goes on if ordered jobs take several claims to join their lines", async () => {
    const ran = [];
    const handle = (job) => ran.push(job.body) && job.key === "stuck" && job.retry({ delay: "24h" });
    const work = queue(nats.name()).handle(handle, { ...ORDERED, lease: "1h", requestTimeoutMs: 400_000 });
    await fillWithDue(work, 1_300, (n) => ({ key: n < 1_299 ? "stuck" : "a" }));
    // On the broker's clock, each job takes 800 ms to join its line. So a claim has time for one move of 256.
    let joined = 0;
    const now = () => performance.now() + 800 * joined;
    const openWebSocket = (url) => {
      const socket = new WebSocket(url);
      const send = socket.send.bind(socket);
      socket.send = (data) => {
        joined += String(Buffer.from(data)).match(/^HPUB \S+\.line /gm)?.length ?? 0;
        send(data);
      };
      return socket;
    };
    await appOn(nats.connect({ now, openWebSocket }), work).drain({ budget: { maxWait: 0 } });
    expect(ran).toEqual([0, 1_299]);
  });

  test("in a drain, one key's due jobs do not hold up another's", async () => {
    const ran = [];
    const work = queue(nats.name()).handle(({ key }) => void ran.push(key));
    await fillWithDue(work, 101, (n) => ({ key: n < 100 ? "a" : "b" }));
    await cronOf(nats, [work], { maxJobs: 3 });
    expect(ran).toContain("b");
  });

  test("a redrive keeps the order of jobs with and without `unique`", async () => {
    const ran = [];
    const work = queue(nats.name());
    const { jobs } = meteredApp(nats);
    const unique = (n) => n % 3 === 0 && { id: `j${n}`, unique: "latest" };
    await fill(jobs, work, 6, (n) => ({ body: n, key: "a", ...unique(n) }));
    await meteredApp(nats, [work.handle((job) => job.deadLetter("no"), ORDERED)], { log() {} }).jobs.drain();
    await jobs.redrive(work);
    await cronOf(nats, [work.handle((job) => void ran.push(job.body), ORDERED)]);
    expect(ran).toEqual(upTo(6));
  });

  test.each([ORDERED, {}, { concurrency: 8 }])(
    "with %j, a cancel of the newest job hides no other",
    async (options) => {
      const ran = [];
      const work = queue(nats.name()).handle((job) => void ran.push(job.body), options);
      const { jobs } = meteredApp(nats);
      await fill(jobs, work, 5, (n) => ({ body: n, id: `j${n}`, key: "a" }));
      await jobs.cancel(work, "j4");
      expect(await jobs.counts(work)).toMatchObject({ ready: 4 });
      await cronOf(nats, [work]);
      expect(ran).toEqual(upTo(4));
      expect(await jobs.counts(work)).toMatchObject({ ready: 0 });
    },
  );
});
