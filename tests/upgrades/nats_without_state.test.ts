// needs: nats, history
/** The jobs of 0.11.0 run where the state stream cannot be had, and no stored state is passed over. */
import { afterAll, describe, expect, test } from "bun:test";
import { execFileSync } from "node:child_process";
import { NatsBroker } from "../../adapters/nats/mod.ts";
import { createJobs, every, queue, schedules } from "../../runtimes/app/mod.ts";
import { BrokerRefusedError } from "../../src/errors.ts";
import { type Entry, entriesOf, granted } from "../support/nats_rights.ts";
import { startNats } from "../support/nats_server.ts";
import { Operator } from "../support/nats_tap.ts";
import { until } from "../support/until.ts";
import { ROOT, unpack } from "./stored/releases.ts";

const release = unpack("8689419b");
afterAll(() => release[Symbol.dispose]());
const old = {
  ...(await import(`${release.root}/runtimes/app/mod.ts`)),
  ...(await import(`${release.root}/adapters/nats/mod.ts`)),
};

const manual = execFileSync("git", ["show", "8689419b:docs/reference/brokers/nats.md"], {
  cwd: ROOT,
  encoding: "utf8",
});
const [FIRST_LIST = [], , STATE_LIST = []] = manual.match(/^permissions \{[^`]+/gm)!.map(entriesOf);
const NO_WAIT = { budget: { maxWait: 0 } };
const NAMES_STREAM = "needs the stream EDDY_STATE_emails";

interface Setting {
  /** The account's limits. */
  readonly limits?: string;
  /** The permissions of the user `app`, for the queues `emails` and `others`. Default: all. */
  readonly rights?: readonly Entry[];
  readonly maxBytes?: number;
}

function configOf({ limits = "max_streams: 99", rights }: Setting): string {
  const both = rights?.flatMap((one) => [one, { ...one, subject: one.subject.replace("emails", "others") }]);
  return `accounts { A { jetstream { ${limits} }, users: [
    { user: admin, password: p }, { user: app, password: p${both ? `, ${granted(both)}` : ""} }] } }`;
}

async function deployment(setting: Setting) {
  const stack = new AsyncDisposableStack();
  const server = stack.adopt(await startNats({ config: configOf(setting) }), (one) => one.stop());
  const logged: string[] = [];
  const as = (user: string, options = {}, version = { createJobs, NatsBroker }) => {
    const jobs = version.createJobs({
      broker: () =>
        new version.NatsBroker({
          url: server.url,
          user,
          password: "p",
          maxBytes: setting.maxBytes,
          onWarning: (text) => logged.push(text),
        }),
      log: (...line) => void logged.push(JSON.stringify(line)),
      ...options,
    });
    return stack.adopt(jobs, (one) => one.close());
  };
  const stored = async (): Promise<number> => {
    const operator = await Operator.connect(server.url, { user: "admin", pass: "p" });
    const { state } = await operator.api("STREAM.INFO.EDDY_JOBS_emails").finally(() => operator.close());
    return state.last_seq;
  };
  const hasLogged = (text: string) => logged.some((line) => line.includes(text));
  return Object.assign(stack, { as, stored, hasLogged, grantAll: () => server.reconfigure(configOf({})) });
}

describe.each<[string, Setting, string]>([
  ["the account has no stream left", { limits: "max_streams: 2" }, "raise max_streams"],
  ["the account has no storage left", { limits: "max_file: 2500000", maxBytes: 1e6 }, "storage limit"],
  ["the user has only the first list", { rights: FIRST_LIST }, "EDDY_STATE_emails. Give it that permission"],
  [
    "the user may not create the stream",
    { rights: [...FIRST_LIST, ...STATE_LIST.filter(({ subject }) => !subject.includes(".CREATE."))] },
    "publish $JS.API.STREAM.CREATE.EDDY_STATE_emails. Give it that permission",
  ],
])("%s", (_, setting, cure) => {
  test.each([
    ["drain", 1],
    ["drain", 3],
    ["worker", 1],
    ["worker", 3],
  ])("a %s with maxAttempts %d runs, retries and fails the stored jobs", async (way, maxAttempts) => {
    await using site = await deployment(setting);
    const failing = old
      .queue("emails")
      .handle((job) => (job.id === "dead" ? job.deadLetter("Invalid address") : job.retry({ delay: "1h" })), {
        maxAttempts: 3,
      });
    const before = site.as("app", { queues: [failing] }, old);
    await before.enqueue(failing, "dead", { id: "dead" });
    await before.drain(NO_WAIT);
    const retrying = old.queue("emails").handle((job) => job.retry({ delay: 300 }));
    await before.enqueue(failing, "retrying", { id: "retrying" });
    await site.as("app", { queues: [retrying] }, old).drain({ budget: { maxWait: 0, maxJobs: 1 } });
    await before.enqueue(failing, "ready", { id: "ready" });
    await before.enqueue(failing, "delayed", { id: "delayed", delay: 50 });
    await before.enqueue(failing, "failing", { id: "failing" });

    const ran: string[] = [];
    const emails = queue<string>("emails").handle(
      ({ body }) => {
        ran.push(body);
        if (body === "failing") throw new Error("The service is down");
      },
      { maxAttempts, backoff: { base: 10, max: 10 } },
    );
    const jobs = site.as("app", { queues: [emails] });
    await jobs.enqueue(emails, "new");
    expect(await jobs.redrive(emails)).toMatchObject({ redriven: 1 });
    if (way === "worker") await jobs.start();
    await until("no job waits or runs", async () => {
      if (way === "drain") await jobs.drain(NO_WAIT);
      const { ready, delayed, running } = await jobs.counts(emails);
      return ready + delayed + running === 0;
    });
    // The retrying job has used the only attempt.
    const retried = maxAttempts > 1 ? ["retrying"] : [];
    const failed = Array(maxAttempts).fill("failing");
    expect(ran.sort()).toEqual(["dead", "delayed", ...failed, "new", "ready", ...retried]);
    expect(await jobs.counts(emails)).toMatchObject({ failed: 2 - retried.length });
  });

  test("an enqueue that needs the stream is refused by name, and stores nothing", async () => {
    await using site = await deployment(setting);
    const [emails, jobs] = [queue("emails"), site.as("app")];
    await jobs.enqueue(emails, "without an id");
    for (const enqueue of [
      () => jobs.enqueue(emails, 1, { id: "a" }),
      () => jobs.enqueue(emails, 1, { id: "a", delay: 1_000 }),
      () => jobs.enqueue(emails, 1, { id: "a", unique: "untilStarted" }),
      () => jobs.enqueue(emails, 1, { key: "ada" }),
      () => jobs.enqueueMany(emails, [{ body: 1 }, { body: 2, id: "a" }]),
      () => jobs.enqueueMany(emails, [{ body: 1 }, { body: 2, key: "ada" }]),
      () =>
        jobs.enqueue(
          queue("emails").workflow(async () => {}),
          1,
        ),
    ]) {
      const error = await enqueue().catch((thrown) => thrown);
      expect(error).toBeInstanceOf(BrokerRefusedError);
      expect(error.message).toContain(NAMES_STREAM);
      expect(error.message).toContain(cure);
    }
    expect(await site.stored()).toBe(1);
  });

  test("a job with a follow-up job becomes a dead letter that names the stream, and others run", async () => {
    await using site = await deployment(setting);
    const emails = queue("emails").handle(async (job) => {
      if (job.body === "parent") await job.enqueue(emails, "next", { id: "next" });
    });
    const jobs = site.as("app", { queues: [emails] });
    await jobs.enqueueMany(emails, [{ body: "parent" }, { body: "plain" }]);
    expect(await jobs.drain()).toMatchObject({ acked: 1 });
    expect((await jobs.peek(emails, { state: "failed" })).jobs).toMatchObject([
      { body: "parent", failure: { message: expect.stringContaining(NAMES_STREAM) } },
    ]);
  });
});

test("if only its own queue has a state stream, a follow-up job with an id is refused before any is stored", async () => {
  await using site = await deployment({ limits: "max_streams: 5" });
  const emails = queue("emails");
  const others = queue("others").handle(async (job) => {
    await job.enqueue(emails, "without an id");
    if (job.body === "refused") await job.enqueue(emails, "with an id", { id: "a" });
  });
  const jobs = site.as("app", { queues: [others] });
  for (const id of ["refused", "accepted"]) await jobs.enqueue(others, id, { id });
  expect(await jobs.drain()).toMatchObject({ acked: 1 });
  expect((await jobs.peek(others, { state: "failed" })).jobs).toMatchObject([
    { id: "refused", failure: { message: expect.stringContaining(NAMES_STREAM) } },
  ]);
  expect(await site.stored()).toBe(1);
});

describe("the user has only the first list, and the queue has a state stream", () => {
  const DENIED = "publish $JS.API.STREAM.MSG.GET.EDDY_STATE_emails. Give it that permission";

  async function setUp() {
    const site = await deployment({ rights: FIRST_LIST });
    const ran: unknown[] = [];
    const [emails, others] = ["emails", "others"].map((name) =>
      queue(name).handle(({ body }) => void ran.push(body)),
    );
    const jobs = site.as("app", { queues: [emails, others] });
    return Object.assign(site, { ran, emails, others, jobs });
  }

  const STORING = {
    "a schedule": (site) =>
      site
        .as("admin", { queues: [site.emails], schedules: schedules(every("s", "365d", site.emails, 0)) })
        .drain(NO_WAIT),
    "a timed pause": (site) => site.as("admin").pauseQueue(site.emails, { for: 1 }),
    "a record": (site) => site.as("admin").enqueue(site.emails, "reminder", { id: "a", delay: "1h" }),
    "a record of 0.11.0, and was opened since": async (site) => {
      await site.as("admin", {}, old).enqueue(old.queue("emails"), "reminder", { id: "a", delay: "1h" });
      await site.as("admin").enqueue(site.emails, "later", { delay: "1h" });
    },
  };

  test.each(Object.keys(STORING))("with %s: only that queue stops, until the grant", async (what) => {
    await using site = await setUp();
    const { jobs, emails, others, ran } = site;
    await STORING[what](site);
    await expect(jobs.drain(NO_WAIT)).rejects.toThrow(DENIED);
    await jobs.enqueue(emails, "email");
    await jobs.enqueue(others, "other");
    await expect(jobs.enqueue(emails, 1, { id: "a" })).rejects.toThrow(NAMES_STREAM);
    await expect(jobs.drain(NO_WAIT)).rejects.toThrow(DENIED);
    expect(ran).toEqual(["other"]);
    await jobs.start();
    await site.grantAll();
    await until("the job has run", () => ran.length > 1);
    expect(ran).toEqual(["other", "email"]);
  });

  test.each([
    ["a schedule", STORING["a schedule"], false],
    ["a timed pause", (site) => site.as("admin").pauseQueue(site.emails, { for: "1h" }), true],
  ])("a running worker stops when %s is stored", async (_, store, isPause) => {
    await using site = await setUp();
    const { jobs, emails, ran } = site;
    await jobs.start();
    await jobs.enqueue(emails, "first");
    await until("the first job has run", () => ran.length > 0);
    await store(site);
    // A claim that already waits must not deliver this job either.
    if (isPause) await jobs.enqueue(emails, "second");
    await until("a claim has failed", () => site.hasLogged(`${DENIED}. The queue ${NAMES_STREAM}`));
    if (!isPause) await jobs.enqueue(emails, "second");
    expect(ran).toEqual(["first"]);
    await site.grantAll();
    await site.as("admin").resumeQueue(emails);
    await until("the second job has run", () => ran.length > 1);
    expect(ran).toEqual(["first", "second"]);
  });

  test("if only 0.11.0 has used the stream, a drain says what it cannot see, and a producer says nothing", async () => {
    await using site = await setUp();
    await site.as("admin", {}, old).pauseQueue(old.queue("emails"), { for: 1 });
    await site.jobs.enqueue(site.emails, "email");
    expect(site.hasLogged("EDDY_STATE")).toBe(false);
    await site.jobs.drain(NO_WAIT);
    expect(site.ran).toEqual(["email"]);
    expect(site.hasLogged(`${DENIED}. Eddy runs the queue without the stream EDDY_STATE_emails`)).toBe(true);
  });
});
