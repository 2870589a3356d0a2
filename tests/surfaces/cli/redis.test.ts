/**
 * Tests commands with a real Redis over HTTP: brokers that are down, refused or flushed, and tokens that must
 * not be shown.
 */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { join, resolve } from "node:path";
import { startGateway } from "../../../tools/gateway/gateway.ts";
import { type RedisOverHttp, startRedisOverHttp } from "../../support/gateway.ts";
import { freePort } from "../../support/kept_server.ts";
import { holdingServer } from "./holding_server.ts";
import { type Ended, scratch, startEddy } from "./process.ts";
import { eddy } from "./warm_process.ts";

const HELD = join(resolve(import.meta.dir, "../../.."), "tests/surfaces/cli/held_worker.ts");
const TOKEN = "hush-token-77d1";

let redis: RedisOverHttp;
beforeAll(async () => {
  redis = await startRedisOverHttp({ persist: true }, { token: TOKEN });
});
afterAll(() => redis.stop());

/** The variables for the gateway. */
function reach(url = redis.gateway.url, token = TOKEN): Record<string, string> {
  return { EDDY_BROKER: url, EDDY_BROKER_TOKEN: token };
}

function expectNoSecret({ out, err }: Pick<Ended, "out" | "err">): void {
  expect(out + err).not.toContain("hush");
}

test("enqueue, stats, drain and dead letters work, and no log contains the job's text", async () => {
  await using server = holdingServer();
  const env = { ...reach(), EDDY_TEST_URL: server.url };
  server.answer();
  const input = '{"n":1}\n{"n":2}\n{"n":3}\n{"n":4,"x":"hush"}';
  expect((await eddy(["enqueue", "tasks"], { env, input })).out).toBe("tasks: 4 accepted, 0 rejected\n");
  expect(JSON.parse((await eddy(["stats", "tasks", "--json"], { env })).out)).toMatchObject([{ ready: 4 }]);
  const drained = await eddy(["drain", HELD, "--verbose"], { env });
  expect(drained.code).toBe(0);
  expect(drained.out).toMatch(
    /^Ran 4 jobs in \d+ ms with [1-9]\d* requests: 4 done\. No ready jobs are left\n$/,
  );
  expectNoSecret(drained);
});

test("a budget that is too small for any job counts as invalid usage", async () => {
  const { code, out, err } = await eddy(["drain", HELD, "--max-requests", "3"], { env: reach() });
  expect([code, out]).toEqual([2, ""]);
  expect(err).toMatch(
    /^Cannot drain: --max-requests is 3; give \d or more, to open .+\nSee `bun --bun eddy drain --help`\.\n$/,
  );
});

test("Upstash's variables are used, and their token is sent to no other URL", async () => {
  const env = { UPSTASH_REDIS_REST_URL: redis.gateway.url, UPSTASH_REDIS_REST_TOKEN: TOKEN };
  expect((await eddy(["stats", "tasks"], { env })).code).toBe(0);
  expect((await eddy(["stats", "tasks", "--broker", redis.gateway.url], { env })).code).toBe(0);
  const other = await eddy(["stats", "tasks", "--broker", "http://127.0.0.1:1"], { env });
  expect([other.code, other.err]).toEqual([
    1,
    "Missing EDDY_BROKER_TOKEN: Redis over HTTP needs a token. For NATS, use a ws:// or wss:// URL\n",
  ]);
  // EDDY_BROKER takes precedence.
  const first = await eddy(["stats", "tasks"], { env: { ...env, EDDY_BROKER: "sqlite:nowhere.sqlite" } });
  expect(first.err).toContain("sqlite:nowhere.sqlite");
});

const WITHOUT_BROKER: [string, string[]][] = [
  ["worker", [HELD]],
  ["drain", [HELD]],
  ["enqueue", ["tasks", '{"n":1,"x":"hush"}']],
  ["stats", ["tasks"]],
  ["dead", ["tasks"]],
];
test.each(WITHOUT_BROKER)(
  "%s exits with 1 and a message if the broker cannot be reached or the token is wrong",
  async (command, rest) => {
    const args = [command, ...rest];
    const gone = await eddy(args, { env: reach(`http://127.0.0.1:${await freePort()}`) });
    expect([gone.code, gone.err.trimEnd().split("\n").length]).toEqual([1, 1]);
    expect(gone.err).toMatch(/^(Cannot|The) /);
    expectNoSecret(gone);
    const wrong = await eddy(args, { env: reach(redis.gateway.url, "hush-wrong") });
    expect(wrong.code).toBe(1);
    expect(wrong.err).toMatch(/^(Cannot|The) /);
    expectNoSecret(wrong);
  },
);

test("if the broker fails while a worker runs, this and the recovery are logged once", async () => {
  const port = await freePort();
  const options = { redis: redis.server.url, token: TOKEN, port };
  let gateway = startGateway(options);
  await using server = holdingServer();
  server.answer();
  const env = { ...reach(gateway.url), EDDY_TEST_URL: server.url };
  await using worker = startEddy(["worker", HELD], { env });
  await worker.outputs(/Ready/);
  await gateway.stop();
  await worker.outputs(/WARN {2}The broker failed; retrying queue=tasks verb=\w+ error=.+ retryInMs=\d+/);
  gateway = startGateway(options);
  await worker.outputs(/INFO {2}The broker works again queue=tasks/);
  await eddy(["enqueue", "tasks", '{"n":9}'], { env });
  await server.came(1);
  worker.signal("SIGTERM");
  const ended = await worker.exited();
  expect([ended.code, ended.err]).toEqual([0, ""]);
  expect(ended.out.match(/The broker failed/g)).toHaveLength(1);
  expectNoSecret(ended);
  await gateway.stop();
});

test("with --wait a worker starts when the broker can be reached", async () => {
  const port = await freePort();
  await using server = holdingServer();
  const env = { ...reach(`http://127.0.0.1:${port}`), EDDY_TEST_URL: server.url };
  const http = await freePort();
  await using worker = startEddy(["worker", HELD, "--wait", "--http", String(http)], { env });
  await worker.outputs(/WARN {2}The broker is unavailable; retrying/);
  const health = await fetch(`http://127.0.0.1:${http}/health`);
  expect([health.status, await health.json()]).toEqual([503, expect.objectContaining({ code: "starting" })]);
  const gateway = startGateway({ redis: redis.server.url, token: TOKEN, port });
  await worker.outputs(/Serving HTTP/);
  expect((await fetch(`http://127.0.0.1:${http}/health`)).status).toBe(200);
  worker.signal("SIGTERM");
  expect((await worker.exited()).code).toBe(0);
  await gateway.stop();

  await using waiting = startEddy(["worker", HELD, "--wait"], { env });
  await waiting.outputs(/retrying/);
  waiting.signal("SIGTERM");
  expect((await waiting.exited()).code).toBe(0);
});

test("a Redis that may evict keys is refused with what to change", async () => {
  const evicting = await startRedisOverHttp(
    { config: { "maxmemory-policy": "allkeys-lru" } },
    { token: TOKEN },
  );
  try {
    for (const command of [
      ["worker", HELD],
      ["drain", HELD],
    ]) {
      const ended = await eddy(command, { env: reach(evicting.gateway.url) });
      expect(ended.code).toBe(1);
      expect(ended.err).toContain("maxmemory-policy");
      expectNoSecret(ended);
    }
  } finally {
    await evicting.stop();
  }
});

test("if keys are flushed under a running worker, it exits with 1 and a message", async () => {
  const own = await startRedisOverHttp({ persist: true }, { token: TOKEN });
  try {
    await using server = holdingServer();
    const env = { ...reach(own.gateway.url), EDDY_TEST_URL: server.url };
    await using worker = startEddy(["worker", HELD, "--http", "0"], {
      env: { ...env, EDDY_TOKEN: "secret" },
    });
    const [, url] = await worker.outputs(/ url=(\S+)/);
    await fetch(`${url}/v1/queues/tasks/jobs`, {
      method: "POST",
      headers: { authorization: "Bearer secret" },
      body: '{"n":1,"x":"hush"}',
    });
    await server.came(1);
    await own.server.command("FLUSHALL");
    server.answer();
    const ended = await worker.exited();
    expect(ended.code).toBe(1);
    expect(ended.err).toBe("Stopped: the broker refused the worker. See the log\n");
    expect(ended.out).toMatch(/ERROR The broker refused the worker queue=tasks error="(Cannot|The) .+"\n/);
    expectNoSecret(ended);
  } finally {
    await own.stop();
  }
});

test("a Redis without an append-only file is reported once, by commands that store jobs", async () => {
  const own = await startRedisOverHttp({}, { token: TOKEN });
  try {
    await using server = holdingServer();
    server.answer();
    const env = { ...reach(own.gateway.url), EDDY_TEST_URL: server.url };
    const text = `Redis at ${own.gateway.url} has no append-only file, `;
    const enqueued = await eddy(["enqueue", "tasks", '{"n":1}'], { env });
    expect([enqueued.code, enqueued.err]).toEqual([0, expect.stringMatching(/^Redis at .+\n$/)]);
    expect(enqueued.err).toStartWith(text);
    for (const looks of [["stats"], ["peek"], ["dead"], ["redrive"], ["pause"], ["resume"]]) {
      const { code, err } = await eddy([...looks, "tasks"], { env });
      expect([code, err]).toEqual([0, ""]);
    }
    const drained = await eddy(["drain", HELD, "--json"], { env });
    expect(drained.code).toBe(0);
    const warnings = drained.err.split("\n").filter((line) => line.includes("append-only"));
    expect(warnings.map((line) => JSON.parse(line))).toEqual([
      { time: expect.any(String), level: "warn", message: expect.stringContaining(text) },
    ]);
    await using worker = startEddy(["worker", HELD], { env });
    await worker.outputs(/Ready/);
    worker.signal("SIGTERM");
    const { code, out, err } = await worker.exited();
    expect([code, err]).toEqual([0, ""]);
    expect(out.match(/^\S+Z WARN {2}Redis at \S+ has no append-only file, /gm)).toHaveLength(1);
    expect(out.match(/append-only/g)).toHaveLength(1);
  } finally {
    await own.stop();
  }
});

test("`demo prefetch` passes", async () => {
  const ended = await eddy(["demo", "prefetch"], { env: reach() });
  expect([ended.code, ended.err]).toEqual([0, ""]);
  expect(ended.out).toStartWith(`broker: ${redis.gateway.url}\n`);
  expect(ended.out).toMatch(/PASS: 5 checks\n$/);
  expectNoSecret(ended);
});

test("a broker's warning goes to the app's own log, like the worker's other lines", async () => {
  const own = await startRedisOverHttp({}, { token: TOKEN });
  try {
    await using folder = await scratch({
      "worker.ts": `import { createJobs, queue } from ${JSON.stringify(resolve(import.meta.dir, "../../../runtimes/app/mod.ts"))};
        const log = (level, message) => console.log("own", level, message);
        export const jobs = createJobs({ queues: [queue("q").handle(() => {})], log });`,
    });
    const options = { cwd: folder.path, env: reach(own.gateway.url) };
    await using drain = startEddy(["drain"], options);
    const { out, err } = await drain.exited();
    expect(out).toMatch(/^own warn Redis at \S+ has no append-only file/m);
    expect(err).not.toContain("append-only");
    await using worker = startEddy(["worker"], options);
    await worker.outputs(/own warn Redis at \S+ has no append-only file/);
  } finally {
    await own.stop();
  }
});
