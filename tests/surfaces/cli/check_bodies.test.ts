// needs: redis, nats, postgres
/** `eddy check` holds the bodies of waiting jobs and schedules against today's schemas. */
import { Database } from "bun:sqlite";
import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { join } from "node:path";
import { createJobs, every, jobFor, queue, schedules } from "../../../runtimes/app/mod.ts";
import { checkBodies } from "../../../runtimes/cli/check/bodies.ts";
import { bodiesAtApi } from "../../../runtimes/cli/check/stored_bodies.ts";
import { ApiError } from "../../../runtimes/cli/store/api.ts";
import { startRedisOverHttp } from "../../support/gateway.ts";
import { startNats } from "../../support/nats_server.ts";
import { startPostgres } from "../../support/postgres_server.ts";
import { serve } from "../dashboard/served.ts";
import { READ_TOKEN, TOKEN } from "../dashboard/tokens.ts";
import { scratch } from "./process.ts";
import { eddy } from "./warm_process.ts";

setDefaultTimeout(120_000);

const SECRET = "ada@example.com";
const [OLD, NEW] = [{ to: SECRET }, { to: SECRET, currency: "EUR" }];

const worker = (fields, declared) => `
import { createJobs, every, queue } from ${JSON.stringify(join(import.meta.dir, "../../../runtimes/app/mod.ts"))};
import * as v from ${JSON.stringify(Bun.resolveSync("valibot", import.meta.dir))};
const body = v.object({ ${fields} });
const mails = queue("mails", { body }).handle(() => process.exit(9));
const orders = queue("orders", { body }).workflow((run) => run.waitFor("review"));
export const jobs = createJobs({
  queues: [mails, orders, queue("rows").handle(() => {})],
  schedules: [every("declared", "24h", mails, ${JSON.stringify(declared)})],
});`;

const cleanup = new AsyncDisposableStack();
let cwd = "";
beforeAll(async () => {
  const files = {
    "same.ts": worker("to: v.string()", OLD),
    "added.ts": worker("to: v.string(), currency: v.string()", NEW),
    "retyped.ts": worker("to: v.number()", OLD),
  };
  cwd = cleanup.use(await scratch(files)).path;
});
afterAll(() => cleanup.disposeAsync());

const [mails, orders, rows] = [
  queue("mails").handle(() => {}),
  queue("orders").workflow((run) => run.waitFor("review")),
  queue("rows").handle(() => {}),
];
const OPTIONS = {
  queues: [mails, orders, rows],
  schedules: [every("declared", "24h", mails, OLD)],
  log() {},
};

async function fill(jobs) {
  await jobs.pauseQueue(mails);
  await jobs.enqueue(mails, OLD, { id: "ready one" });
  await jobs.enqueue(mails, OLD, { id: "delayed", delay: "1h" });
  await jobs.enqueue(mails, NEW, { id: "fits", delay: "1h" });
  await jobs.enqueue(orders, OLD, { id: "not begun", delay: "1h" });
  await jobs.enqueueMany(rows, [{ body: 1, delay: "1h" }], {
    whenDone: jobFor(mails, OLD, { id: "final" }),
  });
  await jobs.schedules.set(every("set one", "24h", mails, OLD));
  await jobs.schedules.set(every("fitting", "24h", mails, NEW));
}

async function filled(broker) {
  const jobs = createJobs({ ...OPTIONS, broker });
  await jobs.enqueue(orders, OLD, { id: "begun" });
  await jobs.drain({ budget: { maxWait: 0 } });
  await fill(jobs);
  await jobs.close();
  return `--broker=${broker}`;
}

const started = async (starting) => cleanup.adopt(await starting, (one) => one.stop());
const TARGETS = {
  SQLite: () => filled(`sqlite:${join(cwd, "jobs.sqlite")}`),
  async Redis() {
    const { gateway } = await started(startRedisOverHttp({}, { token: "dev" }));
    process.env.EDDY_BROKER_TOKEN = "dev";
    return filled(gateway.url).finally(() => delete process.env.EDDY_BROKER_TOKEN);
  },
  NATS: async () => filled((await started(startNats())).url),
  Postgres: async () => filled((await started(startPostgres())).url),
  async "the HTTP API"() {
    const { url, jobs } = await started(serve(OPTIONS));
    await jobs.enqueue(orders, OLD, { id: "begun" });
    while ((await jobs.find(orders, "begun")).run?.status !== "waiting") await Bun.sleep(20);
    await fill(jobs);
    return `--url=${url.replace("dashboard/", "")}`;
  },
};

describe.each(Object.keys(TARGETS))("%s", (name) => {
  let target = "";
  beforeAll(async () => {
    target = await TARGETS[name]();
  });
  const env = { EDDY_TOKEN: TOKEN, ...(name === "Redis" && { EDDY_BROKER_TOKEN: "dev" }) };
  const check = (file, ...flags) => eddy(["check", file, target, ...flags], { cwd, env });
  async function reportOf(file, ...flags) {
    const { code, out } = await check(file, "--json", ...flags);
    const report = JSON.parse(out);
    return {
      ...report,
      code,
      found: report.problems.map((one) => `${one.queue} ${one.effect}: ${one.ids.sort()}`),
    };
  }

  test("unchanged schemas pass", async () => {
    expect(await reportOf("same.ts")).toMatchObject({ code: 0, checked: 1, bodies: 8, found: [] });
  });

  test("a new required field fails each kind of old body, but no schedule that the deploy replaces", async () => {
    expect(await reportOf("added.ts")).toMatchObject({
      code: 1,
      found: [
        "orders blocked: begun",
        "mails invalidJob: delayed,final,ready one",
        "mails invalidSchedule: set one",
        "orders invalidJob: not begun",
      ],
    });
  });

  test("--queue finds a final job that another queue stores, and a declared schedule is checked", async () => {
    expect((await reportOf("retyped.ts", "--queue=mails")).found).toEqual([
      "mails invalidJob: delayed,final,fits,ready one",
      "mails invalidSchedule: declared,fitting,set one",
    ]);
  });

  test("prints fields, and no value", async () => {
    const { out, err } = await check("retyped.ts");
    expect(out).toContain("mails: 3 schedules would fail\n  The body does not fit the queue's schema at: to");
    expect(out).toContain("Checked 8 bodies of waiting jobs and schedules: 8 would fail\n");
    expect(out + err).not.toContain(SECRET);
  });

  if (name === "SQLite")
    test("writes nothing", async () => {
      using db = new Database(join(cwd, "jobs.sqlite"));
      const version = () => db.query("pragma data_version").get();
      const before = version();
      await check("added.ts");
      expect(version()).toEqual(before);
    });

  if (name === "the HTTP API")
    test("the read token gets no schedule's body", async () => {
      const url = `${target.slice("--url=".length)}v1/queues/mails/schedules?bodies=true`;
      expect((await fetch(url, { headers: { authorization: `Bearer ${READ_TOKEN}` } })).status).toBe(403);
    });
});

const workerWith = (...queues) => createJobs({ queues, schedules: schedules() }).worker();

test("an app without schemas costs no request", async () => {
  const paths = [];
  const stored = [bodiesAtApi("rows", async (path) => paths.push(path))];
  await checkBodies(stored, workerWith(rows), () => true);
  expect(paths).toEqual([]);
});

test("says so if the deployed app does not show the bodies of its schedules", async () => {
  const body = { "~standard": { version: 1, vendor: "test", validate: (value) => ({ value }) } };
  async function call(path) {
    if (path.includes("schedules?bodies")) throw new ApiError("Unknown parameter", 400, {});
    return { jobs: [], groups: [], schedules: [{ declared: true }, { declared: false }] };
  }
  const own = workerWith(queue("mails", { body }).handle(() => {}));
  const { unchecked } = await checkBodies([bodiesAtApi("mails", call)], own, () => true);
  expect(unchecked).toEqual([{ queue: "mails", schedules: 1 }]);
});
