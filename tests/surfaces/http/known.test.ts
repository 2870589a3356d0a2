/** Tests that unknown headers, parameters and options are rejected with the known ones, and never ignored. */
import { describe, expect, test } from "bun:test";
import { ask, expectRefusal, openApp, post } from "./fixture.ts";

const GOOD = '{"to":"ada@example.com"}';
const JOBS = "/v1/queues/emails/jobs";

describe("an enqueue", () => {
  test("with an unknown eddy- header is rejected with a suggestion", async () => {
    const app = openApp();
    for (const type of ["application/json", "application/x-ndjson"]) {
      const answer = await post(app, JOBS, GOOD, { "Content-Type": type, "Eddy-Dely-Ms": "60000" });
      expectRefusal(answer, 400, "invalid-option", "60000");
      expect(answer.json.error).toBe('Unknown option "eddy-dely-ms". Did you mean "eddy-delay"?');
    }
    const other = await post(app, JOBS, GOOD, { "Eddy-Colour": "red" });
    expect(other.json.error).toBe(
      'Unknown option "eddy-colour". Use one of eddy-id, eddy-delay, eddy-max-delay, eddy-expires, eddy-priority, eddy-key, eddy-unique, eddy-tags',
    );
    expect((await ask(app, "/v1/queues/emails/ready")).json.jobs).toEqual([]);
  });

  test("with a query parameter is rejected, and the error says where options belong", async () => {
    const app = openApp();
    for (const query of ["delayMs=60000", "eddy-delay-ms=60000", "__proto__=60000", "constructor=60000"]) {
      const answer = await post(app, `${JOBS}?${query}`, GOOD);
      expectRefusal(answer, 400, "invalid-option", "60000");
      expect(answer.json.error).toBe(
        `Unknown parameter "${query.split("=")[0]}". A job's options are the headers eddy-id, eddy-delay, eddy-max-delay, eddy-expires, eddy-priority, eddy-key, eddy-unique, eddy-tags and eddy-header-NAME`,
      );
    }
    expect((await ask(app, "/v1/queues/emails/ready")).json.jobs).toEqual([]);
  });

  test("with many or strange unknown names gets a short error", async () => {
    const query = `${"x".repeat(5_000)}&a%20b&${Array.from({ length: 500 }, (_, i) => `p${i}`).join("&")}`;
    const answer = await post(openApp(), `${JOBS}?${query}`, GOOD);
    expectRefusal(answer, 400, "invalid-option", "xxxxx", "a b");
    expect(answer.text.length).toBeLessThan(400);
  });
});

describe("a peek", () => {
  test("accepts only true or false for `bodies`", async () => {
    const app = openApp();
    await post(app, JOBS, GOOD);
    for (const value of ["1", "TRUE", "yes", "", "hush"]) {
      const answer = await ask(app, `/v1/queues/emails/ready?bodies=${value}`);
      expectRefusal(answer, 400, "invalid-option", "hush");
      expect(answer.json.error).toBe('Invalid bodies: expected one of "true", "false"');
    }
    const shown = await ask(app, "/v1/queues/emails/ready?bodies=true");
    expect(shown.json.jobs).toEqual([expect.objectContaining({ body: GOOD })]);
    expect((await ask(app, "/v1/queues/emails/ready?bodies=false")).text).not.toContain("example.com");
  });

  test("with an unknown or repeated parameter is rejected, and the error lists the known ones", async () => {
    const app = openApp();
    const unknown = await ask(app, "/v1/queues/emails/ready?limt=5");
    expectRefusal(unknown, 400, "invalid-option");
    expect(unknown.json.error).toBe('Unknown option "limt". Did you mean "limit"?');
    const twice = await ask(app, "/v1/queues/emails/ready?limit=5&limit=6");
    expectRefusal(twice, 400, "invalid-option");
    expect(twice.json.error).toBe('The parameter "limit" is given more than once');
    expectRefusal(await ask(app, "/v1/queues?limit=5"), 400, "invalid-option");
  });
});

describe("redrive, clear and pause", () => {
  test("do nothing if their options are query parameters", async () => {
    const app = openApp();
    for (const verb of ["redrive", "clear", "pause", "resume"]) {
      const answer = await post(app, `/v1/queues/emails/${verb}?limit=5`, '{"states":["ready"]}');
      expectRefusal(answer, 400, "invalid-option");
    }
    expectRefusal(await post(app, "/v1/drain?maxJobs=1"), 400, "invalid-option");
    expect((await ask(app, "/v1/queues")).text).toContain('"paused":false');
  });

  test("with invalid options return the valid ones", async () => {
    const app = openApp();
    for (const [path, body, message] of [
      [
        "queues/emails/clear",
        "",
        'Missing states: expected a list of "ready", "delayed", "failed" and "done"',
      ],
      [
        "queues/emails/clear",
        '{"states":["redy"]}',
        'Invalid states.0: expected one of "ready", "delayed", "failed", "done"',
      ],
      ["queues/emails/clear", '{"state":["ready"]}', 'Unknown option "state". Did you mean "states"?'],
      ["queues/emails/redrive", '{"id":"a"}', 'Unknown option "id". Did you mean "ids"?'],
      ["queues/emails/pause", '{"forMs":0}', "Invalid forMs: expected whole milliseconds, 1 or more"],
      ["queues/emails/pause", '{"forMS":5}', 'Unknown option "forMS". Did you mean "for"?'],
      [
        "drain",
        '{"jobs":1}',
        'Unknown option "jobs". Use one of maxTime, maxRequests, maxJobs, maxWait, queues',
      ],
      ["drain", '{"maxJobs":"hush"}', "Invalid maxJobs: expected a whole number, 1 or more"],
    ]) {
      const answer = await post(app, `/v1/${path}`, body);
      expectRefusal(answer, 400, "invalid-option", "hush", "redy");
      expect(answer.json.error).toBe(message);
    }
  });

  test("reject options that are not UTF-8", async () => {
    const bytes = new Uint8Array([...new TextEncoder().encode('{"ids":["'), 0xff, 0x22, 0x5d, 0x7d]);
    expectRefusal(await post(openApp(), "/v1/queues/emails/redrive", bytes), 400, "malformed-json");
  });
});

describe("a wrong method", () => {
  const PATHS = [
    ["/health", "GET, HEAD"],
    ["/metrics", "GET, HEAD"],
    ["/v1/queues", "GET, HEAD"],
    ["/v1/queues/emails/ready", "GET, HEAD"],
    ["/v1/queues/emails/dead", "GET, HEAD"],
    ["/v1/queues/emails/jobs", "POST"],
    ["/v1/queues/emails/redrive", "POST"],
    ["/v1/queues/emails/clear", "POST"],
    ["/v1/queues/emails/pause", "POST"],
    ["/v1/queues/emails/resume", "POST"],
    ["/v1/drain", "POST"],
  ] as const;

  test("on a known path gets 405 and the valid methods", async () => {
    const app = openApp();
    for (const [path, allow] of PATHS) {
      for (const method of ["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS", "QUERY"]) {
        if (allow.split(", ").includes(method)) continue;
        const response = await app.request(`http://127.0.0.1${path}`, { method });
        expect([path, method, response.status]).toEqual([path, method, 405]);
        expect(response.headers.get("allow")).toBe(allow);
        if (method !== "HEAD") {
          expect(await response.json()).toMatchObject({ code: "wrong-method", allow: allow.split(", ") });
        }
      }
      if (allow === "GET, HEAD")
        expect((await app.request(`http://127.0.0.1${path}`, { method: "HEAD" })).status).toBe(200);
    }
  });

  test("is not explained to callers without access", async () => {
    const app = openApp({ token: "hush", requireToken: true });
    expectRefusal(await ask(app, "/v1/drain"), 401, "unauthorized");
    expectRefusal(await ask(app, "/metrics", { method: "POST" }), 401, "unauthorized");
  });
});

test("a client that disconnects causes no internal error", async () => {
  const logged: unknown[] = [];
  const app = openApp({ log: (...line) => logged.push(line) });
  for (const [path, type] of [
    [JOBS, "application/json"],
    [JOBS, "application/x-ndjson"],
    ["/v1/drain", "application/json"],
  ] as const) {
    const body = new ReadableStream({
      pull(controller) {
        controller.error(new Error("hush"));
      },
    });
    expectRefusal(await post(app, path, body, { "Content-Type": type }), 400, "cut-off", "hush");
  }
  expect(logged).toEqual([]);
});
