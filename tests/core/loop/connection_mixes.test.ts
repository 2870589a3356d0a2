/** Tests mixes of queues that have stalled or starved other job queues, limiters and pools. */
import { expect, test } from "bun:test";
import { queue } from "../../../runtimes/app/mod.ts";
import { BusyWorld } from "../../support/busy_world.ts";

const rate = (jobs) => ({ concurrency: 20, limits: { rate: { jobs, per: "1s" } } });
const times = (count, make) => Promise.all(Array.from({ length: count }, make));

/** Drains queues given as `name: [jobs, handler, options]`. `endOf` has the time of each one's last success. */
async function drain(world, all, budget) {
  const [queues, endOf] = [[], {}];
  for (const [name, [count, handler, options]] of Object.entries(all)) {
    await world.add(count, {}, name);
    const timed = async (job) => {
      await handler(job);
      endOf[name] = world.platform.now();
    };
    queues.push(queue(name).handle(timed, options));
  }
  return { ...(await world.drain({ queues }, budget)), endOf };
}
const alike = (names, one) => Object.fromEntries([...names].map((name) => [name, one]));

test("six queues with a rate do not wait for each other while all connections are free", async () => {
  const world = new BusyWorld("lasting");
  const rated = alike("abcdef", [1, () => world.call("mail", 30), rate(2)]);
  await drain(world, { reports: [1, world.takes(100_000)], ...rated });
  expect(world.timesOf("mail")[5]).toBeLessThan(1_000);
});

test("three busy queues with a rate use all five connections", async () => {
  const world = new BusyWorld("lasting");
  const { ms } = await drain(world, alike("abc", [30, () => world.call("slow", 2_000), rate(5)]));
  expect(ms).toBeLessThan(1.1 * 36_050);
});

test("a turn between last chances does not make all queues wait for a long job each time", async () => {
  const world = new BusyWorld("lasting");
  await world.add(6, {}, "exports");
  await (await world.engineQueue("exports", 100)).claim({ leaseId: "gone", max: 6, waitMs: 0 });
  await world.platform.pass(101);
  world.addIn(500, "videos", 6);
  world.addIn(500, "mails", 100);
  const { endOf } = await drain(world, {
    exports: [0, world.takes(2_000), { maxAttempts: 2, concurrency: 6 }],
    videos: [0, world.takes(60_000)],
    mails: [0, world.takes(100)],
  });
  // 0.7.0 took 23 s. This allows for one video more.
  expect(endOf.mails).toBeLessThan(90_000);
});

test("hanging requests of jobs that have ended give their connections back", async () => {
  const world = new BusyWorld("lasting");
  const giveUp = () => Promise.race([world.call("hook", Infinity), world.platform.sleep(1_000)]);
  world.addIn(500, "mails", 3);
  const { acked } = await drain(world, {
    hooks: [5, giveUp, { concurrency: 5, timeout: "5s" }],
    mails: [0, () => world.call("mail", 30), { timeout: "5s" }],
  });
  expect(acked).toBe(8);
});

test("a queue with a rate that is known to make no requests runs while all connections are taken", async () => {
  const world = new BusyWorld("lasting");
  world.addIn(1_000, "local", 5);
  const { endOf } = await drain(world, {
    local: [1, world.takes(30), rate(2)],
    slow: [5, () => world.call("slow", 60_000), { concurrency: 5 }],
  });
  expect(endOf.local).toBeLessThan(5_000);
});

test("a running job's request does not wait long for a connection that nobody uses", async () => {
  const world = new BusyWorld("lasting");
  for (let number = 0; number < 12; number++) world.addIn(100 + 1_500 * number, "mails");
  const { endOf } = await drain(world, {
    pages: [10, () => times(5, () => world.call("page", 2_000))],
    mails: [1, () => world.call("mail", 30)],
  });
  expect(endOf.pages).toBeLessThan(1.1 * 20_210);
});

test("four requests outlive their timeouts while no other needs a connection", async () => {
  const world = new BusyWorld("lasting");
  const { endOf } = await drain(world, {
    slow: [4, () => world.call("slow", 9_000), { concurrency: 4, timeout: "5s", maxAttempts: 1 }],
    local: [1, world.takes(15_000)],
  });
  expect(endOf.slow).toBeDefined();
});

test("jobs with a rate that fetch after 300 ms leave in no burst beside slow calls", async () => {
  const world = new BusyWorld("lasting");
  world.addIn(1_000, "mails", 40);
  await drain(world, {
    slow: [40, () => world.call("slow", 8_000), { concurrency: 20 }],
    mails: [0, () => world.platform.sleep(300).then(() => world.call("mail", 30)), rate(2)],
  });
  const all = world.timesOf("mail");
  expect(Math.max(...all.map((from) => all.filter((at) => at >= from && at < from + 900).length))).toBe(2);
});

test("an object does not keep a job from others while it has no connection for it", async () => {
  const world = new BusyWorld("lasting");
  let sizes = null;
  await world.add(6);
  const engine = await world.engineQueue();
  world.platform.setTimer(20_000, async () => (sizes = await engine.sizes()));
  await drain(world, { work: [0, () => world.call("slow", 60_000), { concurrency: 10 }] });
  expect(sizes).toMatchObject({ held: 5, ready: 1 });
});

test("a rate that is never reached costs a free cron no jobs", async () => {
  const world = new BusyWorld();
  let calls = 0;
  const work = [100, () => world.call("mail", 500 + ((calls++ * 379) % 1_000)), rate(100)];
  const { acked } = await drain(world, { work }, { maxRequests: 50, maxTime: 50_000 });
  expect(acked).toBeGreaterThan(0.9 * 32);
});

test("long requests are not aborted if a shared client sends them in the context of an earlier job", async () => {
  const world = new BusyWorld("lasting");
  let shared = null;
  const work = (job) => {
    shared ??= job.fetch;
    return shared("http://127.0.0.1/model/45000");
  };
  const report = await drain(world, { work: [15, work, { concurrency: 5 }] });
  expect(report).toMatchObject({ jobs: 15, acked: 15 });
});

test("nor are they aborted while more of that client's requests wait", async () => {
  const world = new BusyWorld("lasting");
  let shared = null;
  const work = (job) => {
    shared ??= job.fetch;
    return times(3, () => shared("http://127.0.0.1/model/45000"));
  };
  expect(await drain(world, { work: [15, work, { concurrency: 5 }] })).toMatchObject({ jobs: 15, acked: 15 });
});

test("hanging requests give their connections back although a later job of their queue waits for one", async () => {
  const world = new BusyWorld("lasting");
  const visit = async () => {
    await world.call("page", 30);
    world.call("ping", Infinity).catch(() => {});
  };
  world.addIn(1_000, "mails");
  const { endOf } = await drain(world, {
    visits: [6, visit, { timeout: "5s" }],
    mails: [0, () => world.call("mail", 30)],
  });
  expect(endOf.mails).toBeWithin(30_000, 31_000);
});

test.each(["bounded", "lasting"])(
  "jobs that only call the broker use all slots of a %s drain",
  async (kind) => {
    const world = new BusyWorld(kind);
    const work = () => world.platform.sleep(100).then(() => world.callBroker());
    const { ms } = await drain(world, { work: [500, work, { concurrency: 50 }] });
    expect(ms).toBeLessThan(1_500);
  },
);

test("no connection is kept for a job whose only further call goes to the broker", async () => {
  const world = new BusyWorld("lasting");
  const work = async () => {
    await world.call("stream", 1_000);
    await world.platform.sleep(900);
    await world.callBroker();
  };
  const { ms } = await drain(world, { work: [200, work, { concurrency: 20 }] });
  expect(ms).toBeLessThan(1.1 * 40_000);
});

test("a job's last request does not time out behind the slow calls of newer jobs", async () => {
  const world = new BusyWorld("lasting");
  const work = async () => {
    await world.call("row", 20);
    await world.call("model", 30_000);
    await world.platform.sleep(400);
    await world.call("post", 50, 10_000);
  };
  expect(await drain(world, { work: [60, work, { concurrency: 20 }] })).toMatchObject({
    jobs: 60,
    acked: 60,
  });
});

test.each(["fetch", "job.fetch"])("`signal: null` removes the signal of a request in %s", async (name) => {
  const world = new BusyWorld();
  const request = new Request("http://127.0.0.1/mail/30", { signal: AbortSignal.abort() });
  const work = (job) => (name === "fetch" ? world : job).fetch(request, { signal: null });
  expect(await drain(world, { work: [1, work] })).toMatchObject({ jobs: 1, acked: 1 });
});

test("a request outlives its job while other queues find free connections", async () => {
  const world = new BusyWorld("lasting");
  let upload = null;
  await drain(world, {
    uploads: [
      1,
      () => {
        upload = world.call("upload", 40_000).catch((error) => error);
      },
    ],
    pages: [50, () => world.call("page", 1_000)],
  });
  expect(await upload).toBeInstanceOf(Response);
});

test("a job's long requests are not aborted while more of its own wait", async () => {
  const world = new BusyWorld("lasting");
  const work = () => times(6, () => world.call("model", 45_000));
  expect(await drain(world, { work: [1, work] })).toMatchObject({ jobs: 1, acked: 1 });
});

test("a shared limiter's long requests are not aborted while their jobs wait to report progress", async () => {
  const world = new BusyWorld("lasting");
  let shared = null;
  const work = (job) => {
    shared ??= job.fetch;
    const progress = world.platform.sleep(5_000).then(() => world.call("progress", 50));
    return Promise.all([
      world.platform.sleep(1_000).then(() => shared("http://127.0.0.1/model/45000")),
      progress,
    ]);
  };
  expect(await drain(world, { work: [15, work, { concurrency: 5 }] })).toMatchObject({ jobs: 15, acked: 15 });
});

test("hanging requests give their connections back although an older job waits for one", async () => {
  const world = new BusyWorld("lasting");
  let started = 0;
  const visit = async () => {
    if (++started === 1) return await world.platform.sleep(5_000).then(() => world.call("page", 30));
    await world.platform.sleep(100);
    world.call("ping", Infinity).catch(() => {});
  };
  const { endOf } = await drain(world, { visits: [6, visit, { concurrency: 6 }] });
  expect(endOf.visits).toBeWithin(120_000, 121_000);
});

test("healthy requests that jobs leave behind are not aborted for their time in line", async () => {
  const world = new BusyWorld("lasting");
  const errors = [];
  const work = () => {
    void times(3, () => world.call("ping", 12_000).catch((error) => errors.push(error)));
    return world.call("page", 50);
  };
  await drain(world, { work: [20, work, { concurrency: 10 }] });
  expect(errors).toEqual([]);
});

test("jobs that poll get all their slots before the first one ends", async () => {
  const world = new BusyWorld("lasting");
  const work = async () => {
    for (let poll = 0; poll < 100; poll++)
      await world.call("status", 10).then(() => world.platform.sleep(200));
  };
  const { ms } = await drain(world, { work: [50, work, { concurrency: 50 }] });
  expect(ms).toBeLessThan(1.1 * 21_000);
});

test("the requests that a queue's last job leaves behind get some time, although they take all connections", async () => {
  const world = new BusyWorld("lasting");
  let uploads = null;
  const upload = () => {
    uploads = times(5, () => world.call("upload", 20_000).catch((error) => error));
  };
  await drain(world, { uploads: [1, upload], reports: [1, () => world.platform.sleep(60_000)] });
  expect(await uploads).toEqual(Array(5).fill(expect.any(Response)));
});
