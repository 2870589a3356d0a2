// needs: redis
/** Tests the gateway's protocol without a client library. */
import { beforeEach, expect, test } from "bun:test";
import { startGateway } from "../../../tools/gateway/gateway.ts";
import { redisForFile } from "../../support/redis_fixture.ts";
import { startRedis } from "../../support/redis_server.ts";

const stage = redisForFile({ token: "secret", pingMs: 20 });
beforeEach(async () => {
  await stage.server.command("FLUSHALL");
});

const AUTH = { authorization: "Bearer secret" };

async function post(
  path: string,
  body: unknown,
  headers: Record<string, string> = {},
  url = stage.gateway.url,
): Promise<{ status: number; body: unknown }> {
  const response = await fetch(url + path, {
    method: "POST",
    body: typeof body === "string" ? body : JSON.stringify(body),
    headers: { ...AUTH, ...headers },
  });
  return { status: response.status, body: await response.json() };
}

test("bytes arrive unchanged in base64", async () => {
  const bytes = Uint8Array.from({ length: 256 }, (_, n) => n);
  await stage.server.command("SET", "bytes", bytes);
  const { body } = await post("/", ["GET", "bytes"], { "upstash-encoding": "base64" });
  expect(Buffer.from((body as { result: string }).result, "base64")).toEqual(Buffer.from(bytes));
});

test("invalid requests get 400, and are not repeated", async () => {
  for (const body of [
    "",
    "{",
    "[]",
    "{}",
    '"GET"',
    "[null]",
    '[["GET"]]',
    '["GET",{"private":1}]',
    "private",
  ]) {
    const answer = await post("/", body);
    expect(answer.status).toBe(400);
    expect(JSON.stringify(answer.body)).not.toContain("private");
  }
  for (const body of ["[]", "{}", '["GET","k"]', "[[]]"]) {
    expect((await post("/pipeline", body)).status).toBe(400);
    expect((await post("/multi-exec", body)).status).toBe(400);
  }
  expect((await post("/get/k", "")).status).toBe(404);
});

test("a body of more than 10 MiB gets 413", async () => {
  expect((await post("/", ["SET", "k", "x".repeat(10 * 1024 * 1024)])).status).toBe(413);
});

test("commands that would block or change the shared connection are refused", async () => {
  const refused: unknown[][] = [
    ["BLPOP", "k", 0],
    ["subscribe", "c"],
    ["MULTI"],
    ["SELECT", 1],
    ["CLIENT", "REPLY", "OFF"],
    ["SCRIPT", "DEBUG", "YES"],
    ["XREAD", "BLOCK", 0, "STREAMS", "s", "$"],
  ];
  for (const command of refused) {
    for (const [path, body] of [
      ["/", command],
      ["/pipeline", [command]],
      ["/multi-exec", [command]],
    ] as const) {
      const answer = await post(path, body);
      expect(answer.status).toBe(400);
      expect((answer.body as { error: string }).error).toStartWith("ERR Command is not available");
    }
  }
});

test("a token is required", async () => {
  for (const authorization of ["", "Bearer wrong", "Bearer secret1", "secret", "Basic secret"]) {
    const answer = await post("/", ["PING"], { authorization });
    expect(answer).toEqual({ status: 401, body: { error: "WRONGPASS invalid or missing auth token" } });
  }
});

test("requests and commands are counted", async () => {
  stage.gateway.resetCounts();
  await post("/", ["PING"]);
  await post("/pipeline", [["PING"], ["PING"]]);
  await post("/multi-exec", [["PING"]]);
  expect(stage.gateway.counts).toEqual({ requests: 3, commands: 6 });
});

test("a subscription gets heartbeats, and ends with its reader", async () => {
  const response = await fetch(`${stage.gateway.url}/subscribe/a%2Fb`, { method: "POST", headers: AUTH });
  expect(response.headers.get("content-type")).toBe("text/event-stream");
  const reader = response.body!.pipeThrough(new TextDecoderStream()).getReader();
  let text = "";
  const until = async (mark: string) => {
    while (!text.includes(mark)) {
      const { value, done } = await reader.read();
      if (done) throw new Error("the stream ended");
      text += value;
    }
  };
  await until("data: subscribe,a/b,1\n\n");
  await until(": ping\n\n");
  await stage.server.command("PUBLISH", "a/b", "one\ntwo");
  await until("data: message,a/b,one\ndata: two\n\n");
  await reader.cancel();
  while (((await stage.server.command("PUBSUB", "NUMSUB", "a/b")) as unknown[])[1] !== 0) await Bun.sleep(5);
});

test("a subscription that Redis refuses, or never confirms, fails", async () => {
  const redis = await startRedis();
  await redis.command("ACL", "SETUSER", "deaf", "on", ">pw", "~*", "&*", "+@all", "-subscribe");
  const gateway = startGateway({
    redis: redis.url.replace("//", "//deaf:pw@"),
    token: "secret",
    redisTimeoutMs: 300,
  });
  try {
    const refused = await post("/subscribe/news", "", {}, gateway.url);
    expect(refused).toEqual({ status: 400, body: { error: expect.stringMatching(/^NOPERM/) } });
    redis.freeze();
    expect((await post("/subscribe/news", "", {}, gateway.url)).status).toBe(503);
    redis.thaw();
  } finally {
    await gateway.stop();
    await redis.stop();
  }
});

test("without Redis requests get 503 at once and subscriptions end, until it is back", async () => {
  const redis = await startRedis({ config: { "busy-reply-threshold": "10" } });
  const gateway = startGateway({ redis: redis.url, token: "secret" });
  const call = (command: unknown[]) => post("/", command, {}, gateway.url);
  try {
    const stream = await fetch(`${gateway.url}/subscribe/c`, { method: "POST", headers: AUTH });
    const reader = stream.body!.getReader();
    await reader.read();
    const inFlight = call(["EVAL", "while true do end", 0]);
    while ((await redis.command("PING").catch((error: Error) => error.message.slice(0, 4))) !== "BUSY") {
      await Bun.sleep(5);
    }
    await redis.kill();
    // A caller must be able to distinguish a command that may have run from one that was never sent.
    expect((await inFlight).body).toEqual({
      error: expect.stringMatching(/^ERR Lost the connection to Redis/),
    });
    const { status, body } = await call(["PING"]);
    expect([status, body]).toEqual([503, { error: expect.stringMatching(/^ERR Cannot reach Redis at /) }]);
    while (!(await reader.read()).done);
    await redis.restart();
    expect((await call(["PING"])).status).toBe(200);
  } finally {
    await gateway.stop();
    await redis.stop();
  }
});

test("a frozen Redis causes 503 within the time limit", async () => {
  const redis = await startRedis();
  const gateway = startGateway({ redis: redis.url, token: "secret", redisTimeoutMs: 200 });
  const ping = async () => (await post("/", ["PING"], {}, gateway.url)).status;
  try {
    expect(await ping()).toBe(200);
    redis.freeze();
    expect(await Promise.all([ping(), ping()])).toEqual([503, 503]);
    redis.thaw();
    expect(await ping()).toBe(200);
  } finally {
    redis.thaw();
    await gateway.stop();
    await redis.stop();
  }
});

test("the URL's user and database are used, and a wrong password is not shown", async () => {
  const redis = await startRedis();
  await redis.command("ACL", "SETUSER", "ada", "on", ">hunter2", "~*", "&*", "+@all");
  await redis.command("SET", "where", "database 0");
  const logged: string[] = [];
  const start = (user: string) =>
    startGateway({
      redis: `${redis.url.replace("//", `//${user}@`)}/3`,
      token: "secret",
      log: (line) => logged.push(line),
    });
  const right = start("ada:hunter2");
  const wrong = start("ada:nonsense");
  try {
    expect((await post("/", ["ACL", "WHOAMI"], {}, right.url)).body).toEqual({ result: "ada" });
    expect((await post("/", ["GET", "where"], {}, right.url)).body).toEqual({ result: null });
    const refused = await post("/", ["GET", "where"], {}, wrong.url);
    expect(refused.status).toBe(503);
    const shown = `${JSON.stringify(refused.body)} ${logged.join()}`;
    expect(shown).toContain("WRONGPASS");
    expect(shown).not.toContain("nonsense");
  } finally {
    await right.stop();
    await wrong.stop();
    await redis.stop();
  }
});

test("invalid settings are refused without being repeated", () => {
  for (const redis of [
    "http://user:hunter2@host",
    "hunter2",
    "redis://host/hunter2",
    "redis://:hunter2%@host",
  ]) {
    const start = () => startGateway({ redis, token: "t" });
    expect(start).toThrow("must look like redis://host:6379");
    expect(start).not.toThrow("hunter2");
  }
});
