import assert from "node:assert/strict";
import { test } from "node:test";
import { testWorker } from "eddy/testing";
import worker, { chats } from "./worker.ts";

test("books nothing without an approval", async () => {
  const jobs = testWorker(worker);
  const message = { id: "1", role: "user", parts: [{ type: "text", text: "Book a trip" }] };
  await jobs.send(chats, "ada", "message", message, { start: { body: {} } });
  await jobs.run();
  const calls = (await jobs.find(chats, "ada"))?.run?.calls ?? [];
  assert.deepEqual(
    calls.filter(({ kind }) => kind === "step").map(({ name }) => name),
    ["model"],
  );
});
