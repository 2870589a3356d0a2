/** Upstash's refusals keep their reason. No error shows a token or a body. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { eventually } from "../../support/eventually.ts";
import { type RedisOverHttp, startRedisOverHttp } from "../../support/gateway.ts";

const BODY = "Dear Ann";
const PLAN =
  "ERR This database has reached current Fixed plan limits. Please upgrade manually or enable auto upgrade on Upstash Console";

let redis: RedisOverHttp;
beforeAll(async () => {
  redis = await startRedisOverHttp();
});
afterAll(() => redis.stop());

/** Starts an app behind a stand-in for Upstash, which refuses all requests while `upstash.refuse` is set. */
async function startApp(stack: AsyncDisposableStack) {
  const upstash: { refuse?: (sent: string) => Response } = {};
  const server = Bun.serve({
    hostname: "127.0.0.1",
    port: 0,
    async fetch(request) {
      const body = await request.text();
      if (upstash.refuse) return upstash.refuse(body);
      const headers = { authorization: `Bearer ${redis.gateway.token}` };
      return fetch(redis.gateway.url + new URL(request.url).pathname, { method: "POST", headers, body });
    },
  });
  stack.defer(() => server.stop(true));
  const handled: string[] = [];
  const logged: string[] = [];
  const mails = queue<string>(`mails${server.port}`).handle(({ body }) => void handled.push(body));
  const jobs = createJobs({
    queues: [mails],
    broker: () => redis.connect({ url: server.url.origin }),
    log: (_, message, fields) => void logged.push(`${message} ${fields.error}`),
  });
  stack.defer(() => jobs.close());
  await jobs.enqueue(mails, "first");
  const enqueueError = () => jobs.enqueue(mails, BODY).catch((error) => error.cause);
  return { upstash, jobs, handled, logged, mails, enqueueError };
}

const json = (status: number, error: string) => Response.json({ error }, { status });

test.concurrent.each([
  [PLAN, "(database has reached current Fixed plan limits), because it has used up its plan"],
  ["ERR This database is archived. Restore it", "(HTTP 403 ERR This database is archived. Restore it)"],
])(
  "an enqueue, the worker and the doctor name the cause, and the worker goes on: %s",
  async (text, cause) => {
    await using stack = new AsyncDisposableStack();
    const { upstash, jobs, handled, logged, mails, enqueueError } = await startApp(stack);
    await jobs.start();
    await eventually(() => handled.length, Boolean);
    upstash.refuse = () => json(403, text);
    const { code, message } = await enqueueError();
    expect([code, message]).toEqual(["broker-failed", expect.stringContaining(cause)]);
    const request = new Request("http://localhost/v1/doctor", { method: "POST", body: "{}" });
    const { findings } = await (await jobs.dashboard({ authorize: () => true })(request)).json();
    expect(findings.find(({ check }) => check === "connection").message).toContain(cause);
    // A job from another producer wakes the worker.
    const other = createJobs({ queues: [mails], broker: () => redis.connect() });
    stack.defer(() => other.close());
    await other.enqueue(mails, "second");
    await eventually(() => logged.find((line) => line.includes(cause)), Boolean);
    upstash.refuse = undefined;
    await eventually(() => handled.includes("second"), Boolean);
  },
);

test.concurrent.each([
  ["a script's error", () => json(400, "ERR stored words"), "answered with an error (ERR)"],
  ["a server's failure", () => json(500, "ERR stored words"), "answered with an error (ERR)"],
  [
    "a proxy's page",
    (sent) => new Response(`blocked ${sent}`, { status: 403 }),
    "set url to the REST address",
  ],
  ["an echo of the request", (sent) => json(403, `blocked ${sent}`), "(HTTP 403 blocked …)"],
  ["an echo of its words", () => json(429, `blocked ${BODY} test-token`), "(HTTP 429 blocked …)"],
])("%s is not quoted", async (_, refuse, end) => {
  await using stack = new AsyncDisposableStack();
  const { upstash, enqueueError } = await startApp(stack);
  upstash.refuse = refuse;
  expect((await enqueueError()).message).toEndWith(end);
});
