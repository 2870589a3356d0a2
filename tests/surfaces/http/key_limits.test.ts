/** Tests the route for the limit of one key. */
import { expect, test } from "bun:test";
import { ask, expectRefusal, openApp, post } from "./fixture.ts";

test("a key is limited, listed beside the paused keys, and reset", async () => {
  const app = openApp();
  const limit = (options: object) => post(app, "/v1/queues/emails/limit-key", JSON.stringify(options));
  const limits = async () => (await ask(app, "/v1/queues/emails/paused-keys")).json.limits;
  const own = { key: "a b", running: 20, rate: { jobs: 5, perMs: 60_000 } };
  expect((await limit({ ...own, rate: { jobs: 5, per: "1m" } })).json).toEqual({ queue: "emails", ...own });
  expect(await limits()).toEqual([own]);
  for (const bad of [{ running: 1 }, { key: "a b", running: 0 }, { key: "a b", runing: 1 }])
    expectRefusal(await limit(bad), 400, "invalid-option");
  expect((await limit({ key: "a b" })).json).toEqual({ queue: "emails", key: "a b" });
  expect(await limits()).toEqual([]);
});
