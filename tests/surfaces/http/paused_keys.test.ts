/** Tests the routes for paused keys. */
import { expect, test } from "bun:test";
import { ask, expectRefusal, openApp, post } from "./fixture.ts";

test("a key is paused, listed and resumed, and the queue's own pause stays", async () => {
  const app = openApp();
  const change = async (verb: string, options: object) =>
    (await post(app, `/v1/queues/emails/${verb}`, JSON.stringify(options))).json;
  const keys = async () => (await ask(app, "/v1/queues/emails/paused-keys")).json.keys;
  expect(await change("pause", { key: "a b" })).toEqual({ queue: "emails", paused: true, key: "a b" });
  await change("pause", { key: "c", for: "10m" });
  await change("pause", {});
  expect(await keys()).toEqual([{ key: "a b" }, { key: "c", until: expect.any(Number) }]);
  expect(await change("resume", { key: "c" })).toEqual({ queue: "emails", paused: false, key: "c" });
  expect((await ask(app, "/v1/queues")).json.queues).toContainEqual(
    expect.objectContaining({ queue: "emails", sizes: expect.objectContaining({ paused: true }) }),
  );
  await change("resume", {});
  expect(await keys()).toEqual([{ key: "a b" }]);
  for (const verb of ["pause", "resume"])
    for (const body of ['{"key":""}', '{"kye":"c"}'])
      expectRefusal(await post(app, `/v1/queues/emails/${verb}`, body), 400, "invalid-option");
});
