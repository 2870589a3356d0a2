/** Tests the route that carries the calls of `eddy move`. */
import { expect, test } from "bun:test";
import { expectRefusal, openApp, post } from "./fixture.ts";

const app = openApp({ token: "hush-all", readToken: "hush-see", requireToken: true });

function call(verb: string, args: readonly unknown[], token = "hush-all", queue = "emails") {
  const body = JSON.stringify({ call: { queue, verb, args } });
  return post(app, "/v1/move", body, { Authorization: `Bearer ${token}` });
}

test("the read token cannot even read with it", async () => {
  expect((await call("peek", ["ready", 1])).json).toEqual({ value: [] });
  expectRefusal(await call("peek", ["ready", 1], "hush-see"), 403, "read-only");
});

test("other verbs, other queues and unusable arguments are refused", async () => {
  for (const verb of ["claim", "clear", "constructor"])
    expectRefusal(await call(verb, []), 400, "invalid-option");
  expectRefusal(await call("sizes", [], "hush-all", "nonsense"), 404, "unknown-queue");
  expectRefusal(await call("groups", ["secret"]), 400, "invalid-option", "secret");
  expectRefusal(await call("moveIn", []), 400, "invalid-option");
});
