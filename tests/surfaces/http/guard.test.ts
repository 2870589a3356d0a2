/** Tests who may use the app: callers with the token, or without one, programs on this machine. */
import { describe, expect, test } from "bun:test";
import { createApp } from "../../../src/http/mod.ts";
import { isLoopbackHost } from "../../../src/util/loopback.ts";
import { ask, definitionOf, expectRefusal, memoryBroker, openApp, platform } from "./fixture.ts";

const TOKEN = "hush-1f0c2a";
const PATHS = [
  ["GET", "/v1/queues"],
  ["GET", "/v1/queues/emails/dead"],
  ["POST", "/v1/queues/emails/jobs"],
  ["POST", "/v1/queues/emails/clear"],
  ["POST", "/v1/drain"],
  ["GET", "/metrics"],
  ["GET", "/v1/nowhere"],
] as const;

describe("an app with a token", () => {
  const app = openApp({ token: TOKEN, requireToken: true });

  test("rejects callers without it, and says nothing about it", async () => {
    const wrong = [
      "",
      "Bearer",
      "Bearer ",
      `Bearer ${TOKEN}x`,
      `Bearer ${TOKEN.slice(0, -1)}`,
      `Bearer ${TOKEN.slice(0, -1)}x`,
      `Bearer x${TOKEN.slice(1)}`,
      `Bearer ${TOKEN.toUpperCase()}`,
      `Basic ${TOKEN}`,
      TOKEN,
    ];
    for (const [method, path] of PATHS) {
      for (const authorization of [undefined, ...wrong]) {
        const headers = authorization === undefined ? {} : { Authorization: authorization };
        expectRefusal(await ask(app, path, { method, headers }), 401, "unauthorized", TOKEN);
      }
    }
    const response = await app.request("http://127.0.0.1/v1/queues");
    expect(response.headers.get("www-authenticate")).toBe("Bearer");
  });

  test("accepts callers with it, under any host name", async () => {
    for (const scheme of ["Bearer", "bearer"]) {
      const response = await app.request("http://queue.example.com/v1/queues", {
        headers: { Authorization: `${scheme} ${TOKEN}`, Origin: "https://admin.example.com" },
      });
      expect(response.status).toBe(200);
    }
  });

  test("reports its health to everybody", async () => {
    expect(await ask(app, "/health")).toMatchObject({ status: 200, json: { status: "ok" } });
  });

  test("cannot be created with an empty one", () => {
    for (const token of [{}, { token: "" }]) {
      expect(() =>
        createApp({
          definition: definitionOf(),
          broker: memoryBroker(),
          platform,
          requireToken: true,
          ...token,
        }),
      ).toThrow(
        "Missing token for HTTP (EDDY_TOKEN or EDDY_HTTP_TOKEN): expected printable ASCII without spaces",
      );
    }
  });
});

describe("an app without a token", () => {
  const app = openApp();

  test("accepts programs on this machine", async () => {
    for (const host of ["localhost:8787", "127.0.0.1", "127.9.9.9:1", "[::1]:8787"]) {
      expect((await app.request(`http://${host}/v1/queues`)).status).toBe(200);
    }
  });

  test("rejects web pages from another origin, also from another port of this machine", async () => {
    for (const origin of [
      "https://evil.example",
      "http://localhost:3000",
      "http://localhost",
      "http://127.0.0.1:8787",
      "null",
      "localhost:8787",
    ]) {
      for (const [method, path] of PATHS) {
        const response = await app.request(`http://localhost:8787${path}`, {
          method,
          headers: { Origin: origin },
        });
        expect([response.status, await response.json()]).toEqual([
          403,
          { code: "other-origin", error: expect.stringContaining("Authorization: Bearer") },
        ]);
      }
    }
  });

  test("accepts its own origin, and programs, which send none", async () => {
    for (const headers of [{}, { Origin: "http://localhost:8787" }]) {
      const options = { method: "POST", headers };
      expect((await app.request("http://localhost:8787/v1/drain", options)).status).toBe(200);
    }
  });

  test("rejects other host names, which a web page may have pointed at this machine", async () => {
    for (const host of ["rebound.example", "127.0.0.1.evil.example", "localhost.evil.example"]) {
      const response = await app.request(`http://${host}/v1/queues`, {
        headers: { Origin: `http://${host}` },
      });
      expect([response.status, await response.json()]).toMatchObject([403, { code: "not-loopback" }]);
    }
  });
});

test("loopback names", () => {
  for (const host of ["localhost", "LOCALHOST", "127.0.0.1", "127.1.2.3", "::1", "[::1]"]) {
    expect(isLoopbackHost(host)).toBe(true);
  }
  for (const host of [
    "0.0.0.0",
    "::",
    "10.0.0.1",
    "example.com",
    "127.0.0.1.example.com",
    "1127.0.0.1",
    "",
  ]) {
    expect(isLoopbackHost(host)).toBe(false);
  }
});
