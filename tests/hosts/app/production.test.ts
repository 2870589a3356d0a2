/** The default file is only for development. */
import { afterEach, beforeEach, expect, test } from "bun:test";
import { existsSync, realpathSync } from "node:fs";
import { queue } from "../../../runtimes/app/mod.ts";
import { bunPlatform, chooseBroker, openBroker } from "../../../runtimes/bun/mod.ts";
import { testJobs } from "../../../runtimes/testing.ts";
import { eddy } from "../../surfaces/cli/process.ts";
import { ROOT } from "../inside/process.ts";
import { scratchJobs } from "./scratch.ts";

const { NODE_ENV } = process.env;
afterEach(() => {
  process.chdir(ROOT);
  process.env.NODE_ENV = NODE_ENV;
});
const scratch = scratchJobs();
beforeEach(() => {
  process.chdir(scratch.folder);
  delete process.env.EDDY_BROKER;
});

const mails = queue("mails").handle(() => {});
const create = (options = {}) => scratch.create({ queues: [mails], log: () => {}, ...options });

test.each([
  ["NODE_ENV", "production", "NODE_ENV is production"],
  ["RAILWAY_ENVIRONMENT", "production", "runs on Railway"],
  ["RAILWAY_ENVIRONMENT_NAME", "staging", "runs on Railway"],
  ["FLY_APP_NAME", "shop", "runs on Fly.io"],
  ["RENDER", "true", "runs on Render"],
  ["EDDY_BROKER_TOKEN", "hush", "EDDY_BROKER_TOKEN has a broker's login"],
  ["EDDY_NATS_CREDS", "hush", "EDDY_NATS_CREDS has"],
  ["EDDY_NATS_USER", "hush", "EDDY_NATS_USER has"],
  ["UPSTASH_REDIS_REST_TOKEN", "hush", "UPSTASH_REDIS_REST_TOKEN has"],
])("%s=%s refuses it at the first use, until someone names it", async (variable, value, why) => {
  process.env[variable] = value;
  const jobs = create();
  const error = await jobs.enqueue(mails, 1).catch((thrown) => thrown);
  expect(error.message).toContain(why);
  expect(error.message).toEndWith("EDDY_BROKER=sqlite:FILE");
  expect(error.message).not.toContain("hush");
  await expect(jobs.drain()).rejects.toThrow(why);
  await expect(jobs.start()).rejects.toThrow(why);
  await expect(openBroker(chooseBroker(undefined, process.env), bunPlatform())).rejects.toThrow(why);
  expect(existsSync("eddy.sqlite")).toBe(false);

  await create({ broker: "sqlite:eddy.sqlite" }).enqueue(mails, 1);
  process.env.EDDY_BROKER = "sqlite:eddy.sqlite";
  expect(await jobs.drain()).toMatchObject({ acked: 1 });
});

test.each([{ EDDY_TOKEN: "dev" }, { VERCEL_REGION: "dev1" }, { NODE_ENV: "development" }])(
  "%j is no sign of production",
  async (env) => {
    Object.assign(process.env, env);
    await create().enqueue(mails, 1);
    expect(existsSync("eddy.sqlite")).toBe(true);
  },
);

test("the refusal names the whole path of a file that has jobs, and that setting keeps them", async () => {
  const before = create();
  await before.enqueue(mails, 1);
  await before.close();
  process.env.NODE_ENV = "production";
  const { message } = await create()
    .drain()
    .catch((thrown) => thrown);
  const [, url] = /EDDY_BROKER=(.+)$/.exec(message);
  expect(url).toBe(`sqlite:${realpathSync("eddy.sqlite")}`);
  process.env.EDDY_BROKER = url;
  expect(await create().drain()).toMatchObject({ acked: 1 });
});

test("in production, the health check says why it fails, and tests need no broker", async () => {
  process.env.NODE_ENV = "production";
  const jobs = create({ streamSecret: "short" });
  const health = await jobs.dashboard({ token: "a-token-for-this-test" })(
    new Request("http://localhost/health"),
  );
  expect(health.status).toBe(503);
  expect(await health.text()).toContain("No broker is named");
  await using app = testJobs(jobs);
  const { id } = await jobs.enqueue(mails, 1);
  expect(await jobs.streamToken(mails, id)).toBeString();
  expect(await app.run()).toMatchObject([{ state: "done" }]);
});

test.each([
  ["enqueue mails 1", { NODE_ENV: "production" }, "only for development"],
  ["drain", { RENDER: "true" }, "only for development"],
  ["worker --wait", { EDDY_BROKER_TOKEN: "hush" }, "only for development"],
  ["enqueue mails 1", { DYNO: "web.1", EDDY_BROKER: "sqlite:eddy.sqlite" }, "on Heroku: they are lost"],
  ["drain", { CLOUD_RUN_JOB: "drain" }, "on Cloud Run: they are lost"],
])("`eddy %s` with %j is refused", async (line, env, why) => {
  await Bun.write(
    "worker.ts",
    `import { createJobs, queue } from "${ROOT}/runtimes/app/mod.ts";
    export const jobs = createJobs({ queues: [queue("mails").handle(() => {})] });`,
  );
  const { code, err } = await eddy(line.split(" "), { cwd: scratch.folder, env });
  expect(code).toBe(1);
  expect(err).toContain(why);
  expect(existsSync("eddy.sqlite")).toBe(false);
});
