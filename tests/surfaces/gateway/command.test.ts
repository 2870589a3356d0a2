// needs: redis
/** Tests `redis-http` as a command in its own process. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { type RedisServer, startRedis } from "../../support/redis_server.ts";

const MAIN = new URL("../../../tools/gateway/main.ts", import.meta.url).pathname;
let server: RedisServer;

beforeAll(async () => {
  server = await startRedis();
});
afterAll(async () => {
  await server.stop();
});

function run(args: string[], env: Record<string, string> = {}) {
  return Bun.spawn([process.execPath, MAIN, ...args], {
    env: { ...Bun.env, ...env },
    stdin: "ignore",
    stdout: "pipe",
    stderr: "pipe",
  });
}

/** Returns a function that reads until the text matches a pattern. */
function reading(stream: ReadableStream<Uint8Array>): (pattern: RegExp) => Promise<RegExpExecArray> {
  const reader = stream.pipeThrough(new TextDecoderStream() as never).getReader();
  let text = "";
  return async (pattern) => {
    for (;;) {
      const match = pattern.exec(text);
      if (match !== null) return match;
      const { value, done } = await reader.read();
      if (done) throw new Error(`the command ended without ${pattern}: ${text}`);
      text += value;
    }
  };
}

async function ping(url: string, token: string): Promise<unknown> {
  const headers = { authorization: `Bearer ${token}` };
  return await (await fetch(url, { method: "POST", headers, body: '["PING"]' })).json();
}

test("the gateway generates a token if none is given, prints it, serves, and stops on SIGTERM", async () => {
  const child = run(["--redis", server.url, "--port", "0"]);
  const [, url, token] = await reading(child.stdout)(/at (http\S+)\nToken: (\S{32})\n/);
  expect(await ping(url as string, token as string)).toEqual({ result: "PONG" });
  child.kill("SIGTERM");
  expect(await child.exited).toBe(0);
});

test("the gateway reads the Redis URL and the token from the environment, and does not print the token", async () => {
  const child = run(["--port", "0", "--host", "::1"], {
    EDDY_REDIS_URL: server.url,
    EDDY_REDIS_HTTP_TOKEN: "from-the-environment",
  });
  const [text, url] = await reading(child.stdout)(/at (http\S+)\n/);
  expect(await ping(url as string, "from-the-environment")).toEqual({ result: "PONG" });
  child.kill("SIGINT");
  expect(await child.exited).toBe(0);
  expect(text + (await new Response(child.stderr).text())).not.toContain("from-the-environment");
});

test("invalid arguments end the gateway, and are not repeated", async () => {
  const wrong: [string[], Record<string, string>, number, string][] = [
    [["--hush", "1"], {}, 2, "--hush"],
    [["hunter2"], {}, 2, "one has no option before it"],
    [["--token", "hunter2 hunter2"], {}, 1, "printable ASCII"],
    [["--redis", "http://user:hunter2@host"], {}, 1, "must look like redis://"],
    [[], { EDDY_REDIS_URL: "http://user:hunter2@host" }, 1, "must look like redis://"],
  ];
  for (const [args, env, code, text] of wrong) {
    const child = run([...args, "--port", "0"], env);
    const err = await new Response(child.stderr).text();
    expect([await child.exited, err]).toEqual([code, expect.stringContaining(text)]);
    expect(err).not.toContain("hunter2");
  }
});

test("the gateway reports when its Redis is lost and when it is back", async () => {
  const own = await startRedis();
  await own.kill();
  const child = run(["--port", "0"], { EDDY_REDIS_URL: own.url, EDDY_REDIS_HTTP_TOKEN: "t" });
  try {
    const until = reading(child.stderr);
    await until(/^Cannot reach Redis at 127\.0\.0\.1:\d+\n/);
    await own.restart();
    await until(/\nRedis at 127\.0\.0\.1:\d+ answers again\n$/);
    await own.kill();
    await until(/again\nCannot reach Redis at .+\n$/);
  } finally {
    child.kill("SIGTERM");
    await child.exited;
    await own.stop();
  }
});
