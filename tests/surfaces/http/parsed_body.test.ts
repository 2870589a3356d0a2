/** A framework's body parser, such as `express.json()`, leaves the API an empty body. */
import { expect, test } from "bun:test";
import { readLimited } from "../../../src/http/request.ts";
import { expectRefusal, openApp, post } from "./fixture.ts";

const EMAILS = "/v1/queues/emails";

test.each([
  ["jobs", "application/json"],
  ["jobs", "application/x-ndjson"],
  ["redrive", "application/json"],
  ["pause", "application/json"],
])("%s as %s is refused, and does not act as if nothing was sent", async (route, type) => {
  const app = openApp();
  for (const framing of [{ "Content-Length": "13" }, { "Transfer-Encoding": "chunked" }]) {
    for (const body of [null, new Blob([]).stream()]) {
      const reply = await post(app, `${EMAILS}/${route}`, body, { "Content-Type": type, ...framing });
      expectRefusal(reply, 400, "cut-off");
      expect(reply.json.error).toContain("before any body parser");
    }
  }
});

test("a body that a middleware has read gets the same advice", async () => {
  const request = new Request("http://localhost/", { method: "POST", body: "{}" });
  await request.text();
  await expect(readLimited(request, 100)).rejects.toThrow("before any body parser");
});

test("a body that was sent empty still means no options", async () => {
  expect((await post(openApp(), `${EMAILS}/pause`, "", { "Content-Length": "0" })).status).toBe(200);
  expect((await post(openApp(), `${EMAILS}/pause`, null, { "Transfer-Encoding": "chunked" })).status).toBe(
    200,
  );
});
