// needs: redis, nats
/** A Worker begins with its jobs in Durable Objects, and a later deploy names another broker. */
import { afterAll, expect, setDefaultTimeout, test } from "bun:test";
import { startRedisOverHttp } from "../../support/gateway.ts";
import { startNats } from "../../support/nats_server.ts";
import { until } from "../../support/until.ts";
import { Workerd } from "../../support/workerd.ts";
import { scratch } from "../../surfaces/cli/process.ts";

setDefaultTimeout(120_000);

const [redis, nats] = await Promise.all([startRedisOverHttp(), startNats()]);
afterAll(() => Promise.all([redis.stop(), nats.stop()]));
const { url, token } = redis.gateway;
const UPSTASH = { UPSTASH_REDIS_REST_URL: url, UPSTASH_REDIS_REST_TOKEN: token };

/** Deploys the Worker on objects, where it has both kinds of schedule and a job. */
async function begin(first = {}) {
  const folder = await scratch();
  let output = "";
  const start = (bindings, binding = "EDDY_QUEUE") =>
    Workerd.start({
      entry: `${import.meta.dir}/changed_broker_worker.ts`,
      folder: folder.path,
      flags: ["nodejs_compat"],
      objects: { [binding]: "EddyQueue" },
      bindings: { REDIS: url, EDDY_BROKER_TOKEN: token, ...bindings },
      output: (text) => {
        output += text;
      },
    });
  let workerd = await start({ ...first, IS_FIRST: "yes" });
  const found = (pattern) => [...(output.match(pattern) ?? [])];
  const runsBoth = () =>
    until("both schedules run", () => output.includes("ran set@") && output.includes("ran declared@"));
  await workerd.json("/");
  await runsBoth();
  return {
    found,
    runsBoth,
    cron: () => workerd.scheduled(),
    /** Returns the occurrences that ran in this deploy, and were due after a time. */
    ranAfter: (time) => found(/(?<=ran )\w+@\S+/g).filter((id) => Date.parse(id.split("@")[1]) > time),
    /** Returns a time after all occurrences of the former deploy, which may enqueue one 100 ms early. */
    async deploy(bindings, binding?) {
      await workerd.stop();
      const stoppedAt = Date.now() + 100;
      output = "";
      workerd = await start(bindings, binding);
      return stoppedAt;
    },
    async [Symbol.asyncDispose]() {
      await workerd.stop();
      await folder[Symbol.asyncDispose]();
    },
  };
}

const SKIPPED = /onError schedule set: .*another broker/g;

/** No cron fires meanwhile, so only the object can run anything. */
async function expectStopped(app, since) {
  await until("the object finishes its job", () => app.found(/ran left/g).length > 0);
  await until(
    "it skips or runs occurrences",
    () => app.found(SKIPPED).length + app.ranAfter(since).length > 1,
  );
  expect(app.ranAfter(since)).toEqual([]);
  expect(app.found(/onError schedule declared/g)).toEqual([]);
}

test.each([
  ["EDDY_BROKER names NATS", { EDDY_BROKER: nats.url }, "EDDY_QUEUE"],
  ["a function creates Redis", { OPTIONS: "redisFunction" }, "EDDY_QUEUE"],
  ["its partition is on Redis", { OPTIONS: "redisPartition" }, "EDDY_QUEUE"],
  ["Upstash's variables replace the binding", UPSTASH, "OTHER"],
])("an object finishes its jobs and stops its schedules once %s", async (_, bindings, binding) => {
  await using app = await begin();
  await expectStopped(app, await app.deploy(bindings, binding));
});

test("schedules stop for Redis, and go on without the skipped occurrences after a return", async () => {
  await using app = await begin();
  const leftAt = await app.deploy({ EDDY_BROKER: url });
  await expectStopped(app, leftAt);
  await until("a third one is skipped", () => app.found(SKIPPED).length > 2);
  await app.deploy({});
  await app.cron();
  await app.runsBoth();
  expect(app.ranAfter(leftAt)).toEqual(app.ranAfter(leftAt + 1_000));
});

test.each(["objectFunction", "objectPartition"])("schedules go on with the options %s", async (OPTIONS) => {
  await using app = await begin();
  const since = await app.deploy({ OPTIONS, EDDY_BROKER: url, ...UPSTASH });
  for (const name of ["declared", "set"])
    await until(`${name} runs`, () => app.ranAfter(since).some((id) => id.startsWith(name)));
  expect(app.found(/onError schedule|UPSTASH/g)).toEqual([]);
});

test.each([
  [1, "Upstash's variables", UPSTASH],
  [0, "those and an empty EDDY_BROKER", { ...UPSTASH, EDDY_BROKER: "" }],
  [0, "no variables", {}],
])("objects give %i warnings with %s", async (count, _, bindings) => {
  await using app = await begin(bindings);
  expect(app.found(/UPSTASH_REDIS_REST_URL is set, but/g)).toHaveLength(count);
});
