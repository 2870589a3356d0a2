/**
 * Tests tokens that cannot be sent in a header. They would lock everybody out, so they are refused at once
 * without being repeated.
 */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { InvalidOptionError } from "../../../src/errors.ts";
import { createApp } from "../../../src/http/mod.ts";
import { startGateway } from "../../../tools/gateway/gateway.ts";
import { Workerd } from "../../support/workerd.ts";
import { eddy } from "../cli/process.ts";
import { memoryBroker, openApp, platform } from "./fixture.ts";

const EXAMPLE = new URL("../../../examples/worker.ts", import.meta.url).pathname;

const ALL_CHARACTERS = Array.from({ length: 94 }, (_, i) => String.fromCharCode(0x21 + i)).join("");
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
  const token = "hush-1f0c2a-55e0-9d";
  const readToken = "hush-see-77d1-03bc";
  let workerd: Workerd;
  beforeAll(async () => {
    workerd = await Workerd.start({ entry: `${import.meta.dir}/tokens_worker.ts` });
  });
  afterAll(() => workerd?.stop());
  const ask = (path: string, settings: object) =>
    workerd.json("/", { method: "POST", body: JSON.stringify({ path, ...settings }) });

  test("returns 503 with the reason if its token is invalid, but still reports its health", async () => {
    for (const token of UNUSABLE) {
      const answer = await ask("/v1/queues", { token });
      expect(answer).toMatchObject({ status: 503, json: { code: "not-configured" } });
      expect(answer.json.error).toContain("printable ASCII without spaces");
      expect(answer.lines).toHaveLength(1);
      expect(JSON.stringify(answer)).not.toMatch(/h.sh/);
      expect(await ask("/health", { token })).toMatchObject({ status: 200, lines: [] });
    }
  });

  test("says if its token is missing", async () => {
    for (const token of [undefined, ""]) {
      const { status, json } = await ask("/v1/queues", { token });
      expect(status).toBe(503);
      expect(json.error).toContain("Set EDDY_TOKEN");
    }
  });

  test("accepts a token of any printable ASCII characters without spaces", async () => {
    expect((await ask("/v1/queues", { token: ALL_CHARACTERS, bearer: ALL_CHARACTERS })).status).toBe(200);
  });

  test("has both roles, and reports its health if the read token is unusable", async () => {
    const access = (settings: object) => ask("/v1/access", { token, ...settings });
    expect((await access({ readToken, bearer: readToken })).json).toEqual({ access: "read" });
    expect((await access({ bearer: token })).json).toEqual({ access: "full" });
    expect(await access({ bearer: readToken })).toMatchObject({
      status: 401,
      json: { code: "unauthorized" },
    });
    const same = { token, readToken: token };
    expect(await access({ ...same, bearer: token })).toMatchObject({
      status: 503,
      json: { code: "not-configured" },
    });
    expect(await ask("/health", same)).toMatchObject({ status: 200, json: { status: "ok" } });
  });

  test("without the address of its Redis names the variable and the file to set it in", async () => {
    const error = expect.stringMatching(/Invalid url "" .* set UPSTASH_REDIS_REST_URL.*\.dev\.vars/);
    expect(await ask("/v1/queues", { token, bearer: token, redisUrl: "" })).toEqual({
      status: 503,
      json: { error, code: "not-configured" },
      lines: [["error", error, {}]],
    });
  });
});

test("a token of any printable ASCII characters without spaces is accepted", async () => {
  const headers = { Authorization: `Bearer ${ALL_CHARACTERS}` };
  const app = openApp({ requireToken: true, token: ALL_CHARACTERS });
  expect((await app.request("http://queue.example/v1/queues", { headers })).status).toBe(200);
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
