/** A path means the same with slashes at its end. */
import { afterAll, describe, expect, test } from "bun:test";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";

const token = "0123456789abcdef";
const mails = queue("mails").handle(() => {});
const stack = new AsyncDisposableStack();
afterAll(() => stack.disposeAsync());

function serve(options, access: object = { token }) {
  const jobs = stack.adopt(createJobs({ queues: [mails], log() {}, ...options }), (one) => one.close());
  const route = jobs.dashboard(access);
  return (path: string, body?: string) => {
    const init = { method: body ? "POST" : "GET", body, headers: { authorization: `Bearer ${token}` } };
    return route(new Request(`http://localhost${path}`, init));
  };
}

describe.each([
  ["without partitions", { broker: "memory:" }, ""],
  ["with partitions", { partitions: { a: "memory:" } }, "/partitions/a"],
])("%s", (_, options, scope) => {
  describe.each(["", "/", "//"])('and the end "%s"', (end) => {
    const call = serve(options);

    test.each(["/health", "/for/north/health", `${scope}/metrics`, `${scope}/v1/queues`])(
      "%s is served",
      async (path) => expect((await call(path + end)).status).toBe(200),
    );

    test("a customer enqueues, and reaches no list", async () => {
      expect((await call(`/for/north/v1/queues/mails/jobs${end}`, "1")).status).toBe(201);
      const { code } = await (await call(`/for/north/v1/queues/mails/groups${end}`)).json();
      expect(code).toBe(scope ? "partition-required" : "not-found");
    });

    test("a stream asks for its own token, and no login", async () => {
      const response = await serve(options, { authorize: () => false })(`/v1/stream${end}?token=wrong`);
      expect((await response.json()).error).toContain("stream token");
    });
  });
});
