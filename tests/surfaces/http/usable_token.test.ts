/**
 * Tests tokens that cannot be sent in a header. They would lock everybody out, so they are refused at once
 * without being repeated.
 */
import { describe, expect, test } from "bun:test";
import { RedisBroker } from "../../../adapters/redis/mod.ts";
import { createWorkersHandler } from "../../../runtimes/cloudflare/compat/workers_handler.ts";
import { InvalidOptionError } from "../../../src/errors.ts";
import { createApp } from "../../../src/http/mod.ts";
import { startGateway } from "../../../tools/gateway/gateway.ts";
import { eddy } from "../cli/process.ts";
import { definitionOf, memoryBroker, openApp, platform } from "./fixture.ts";

const EXAMPLE = new URL("../../../examples/worker.ts", import.meta.url).pathname;

const UNUSABLE = [
  "two hush",
  " hush",
  "hush ",
  "hush\n",
  "\thush",
  "hush\u0000",
  "hush\u007f",
  "hüsh",
  "hush\u00a0",
  "hush🔑",
];

/** Returns what a function throws, as text. */
function thrown(act: () => unknown): string {
  try {
    act();
  } catch (error) {
    expect(error).toBeInstanceOf(TypeError);
    return (error as Error).message;
  }
  throw new Error("nothing was thrown");
}

describe("a token with a space or a character outside printable ASCII", () => {
  test("is rejected by the app", () => {
    for (const token of UNUSABLE) {
      const text = thrown(() => createApp({ broker: memoryBroker(), platform, requireToken: true, token }));
      expect(text).toBe(
        "Invalid token (a string) for HTTP (EDDY_TOKEN or EDDY_HTTP_TOKEN): expected printable ASCII without spaces",
      );
      expect(text).not.toMatch(/h.sh/);
    }
  });

  test("is rejected by the gateway", () => {
    for (const token of UNUSABLE) {
      const text = thrown(() => startGateway({ token }));
      expect(text).toMatch(/^Cannot start the gateway: token .*give printable ASCII without space/);
      expect(text).not.toMatch(/h.sh/);
    }
  });

  test("ends the command with 1 and a message, before anything is started", async () => {
    for (const token of ["two hush", "hüsh"]) {
      const ended = await eddy(["worker", EXAMPLE, "--http", "0", "--broker", "memory:"], {
        env: { EDDY_HTTP_TOKEN: token },
      });
      expect([ended.code, ended.out]).toEqual([1, ""]);
      expect(ended.err).toMatch(/^Invalid token .*EDDY_HTTP_TOKEN.*\n$/);
      expect(ended.err).not.toMatch(/h.sh/);
    }
  });
});

describe("a Worker", () => {
  const ctx = { waitUntil: () => {} };
  function handlerOf(token: string | undefined, lines: unknown[]) {
    return createWorkersHandler<unknown>({
      definition: definitionOf(),
      broker: () => memoryBroker(),
      token: () => token,
      log: (...line) => lines.push(line),
    });
  }

  test("returns 503 with the reason if its token is invalid, but still reports its health", async () => {
    for (const token of UNUSABLE) {
      const lines: unknown[] = [];
      const handler = handlerOf(token, lines);
      const response = await handler.fetch(new Request("https://queue.example/v1/queues"), {}, ctx);
      const text = await response.text();
      expect([response.status, JSON.parse(text).code]).toEqual([503, "not-configured"]);
      expect(text).toContain("printable ASCII without spaces");
      const health = await handler.fetch(new Request("https://queue.example/health"), {}, ctx);
      expect(health.status).toBe(200);
      expect(text + JSON.stringify(lines)).not.toMatch(/h.sh/);
      expect(lines).toHaveLength(1);
    }
  });

  test("says if its token is missing", async () => {
    for (const token of [undefined, ""]) {
      const response = await handlerOf(token, []).fetch(
        new Request("https://queue.example/v1/queues"),
        {},
        ctx,
      );
      expect(await response.json()).toMatchObject({ error: expect.stringContaining("is not set") });
    }
  });
});

test("a Worker without the address of its Redis names the variable and the file to set it in", async () => {
  const lines: unknown[] = [];
  const handler = createWorkersHandler<{ url: string }>({
    definition: definitionOf(),
    broker: ({ url }) => new RedisBroker({ url, token: "hush" }),
    token: () => "a-token-for-this-test",
    log: (...line) => lines.push(line),
  });
  const request = new Request("https://queue.example/v1/queues", {
    headers: { Authorization: "Bearer a-token-for-this-test" },
  });
  const response = await handler.fetch(request, { url: "" }, { waitUntil: () => {} });
  expect(response.status).toBe(503);
  const error = expect.stringMatching(/Invalid url "" .* set UPSTASH_REDIS_REST_URL.*\.dev\.vars/);
  expect(await response.json()).toEqual({ error, code: "not-configured" });
  expect(lines).toEqual([["error", error, {}]]);
});

test("a token of any printable ASCII characters without spaces is accepted", async () => {
  const token = Array.from({ length: 94 }, (_, i) => String.fromCharCode(0x21 + i)).join("");
  const headers = { Authorization: `Bearer ${token}` };
  const app = openApp({ requireToken: true, token });
  expect((await app.request("http://queue.example/v1/queues", { headers })).status).toBe(200);
  const ctx = { waitUntil: () => {} };
  const handler = createWorkersHandler<unknown>({
    definition: definitionOf(),
    broker: () => memoryBroker(),
    token: () => token,
  });
  const served = await handler.fetch(new Request("https://queue.example/v1/queues", { headers }), {}, ctx);
  expect(served.status).toBe(200);
});

test("an app needs the options that its type requires; without requireToken it cannot be created", () => {
  const usable = { broker: memoryBroker(), platform, requireToken: false };
  for (const [field, values] of [
    ["requireToken", [undefined, null, 0, "", "false", {}]],
    ["broker", [undefined, null, 5, {}]],
    ["platform", [undefined, {}]],
    ["definition", [null, 5, {}, []]],
    ["worker", [null, 5, {}]],
    ["log", [null, {}, "console"]],
    ["stopping", [null, {}, true]],
    ["maxLines", [0, "5"]],
  ] as const) {
    for (const value of values) {
      const make = () => createApp({ ...usable, [field]: value } as never);
      expect(make).toThrow(new RegExp(`^(Missing|Invalid) ${field} .*for the HTTP app: expected `));
      expect(make).toThrow(InvalidOptionError);
    }
  }
  expect(() => createApp(undefined as never)).toThrow(TypeError);
  createApp({ ...usable, worker: undefined, log: () => {}, stopping: AbortSignal.abort() } as never);
});
