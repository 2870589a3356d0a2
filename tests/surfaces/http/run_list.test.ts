/** Lists runs over HTTP, and acts on a filter. */
import { describe, expect, test } from "bun:test";
import { createApp } from "../../../src/http/mod.ts";
import type { ListedRun } from "../../../src/mod.ts";
import { app, fail } from "../../core/workflow/app.ts";
import { assertIndexFits } from "../../core/workflow/run_index.ts";
import { ask, expectRefusal, post } from "./fixture.ts";

async function served(isKnown = true) {
  const made = await app("worker", async (run) => {
    run.log.info("card hush");
    await run.step("charge", () => "hush");
    if (run.body === "fails")
      await run.step("invoice", () => fail("no VAT", { iban: "hush" }), { maxAttempts: 1 });
    if (run.body === "sleeps") await run.sleep("rest", "1d");
  });
  const { broker, platform, worker, jobs, runs } = made;
  const ports = { broker, platform, ...(isKnown && { definition: worker }) };
  const api = createApp({ ...ports, requireToken: false });
  const guarded = createApp({ ...ports, requireToken: true, token: "all", readToken: "look" });
  const read = (path: string, method = "GET") =>
    ask(guarded, path, { method, headers: { authorization: "Bearer look" } });
  const add = (count: number, body: string, more = {}) =>
    jobs.enqueueMany(
      runs,
      Array.from({ length: count }, (_, n) => ({ id: body + n, body, ...more })),
    );
  const listed = async (query = "") =>
    (await ask(api, `/v1/runs?limit=1000&${query}`)).json.runs as ListedRun[];
  return { ...made, api, read, add, listed };
}

describe.each([true, false])("when the API knows the handler: %p", (isKnown) => {
  test("an action goes through its filter page by page", async () => {
    const { api, add, work, listed } = await served(isKnown);
    await add(70, "fails", { tags: ["a"] });
    await work();
    const first = (await post(api, "/v1/runs/resume", '{"tag":"a"}')).json;
    const second = await post(api, "/v1/runs/resume", JSON.stringify({ tag: "a", cursor: first.cursor }));
    expect([first.changed, second.json]).toEqual([50, { changed: 20, refused: [] }]);
    expect((await listed("state=ready")).length).toBe(70);
  });

  test.each([
    [["dead"], ["done", "sleeping", "ready"]],
    [["done"], ["failed", "sleeping", "ready"]],
    [["ready"], ["done", "failed", "sleeping"]],
    [
      ["ready", "delayed"],
      ["done", "failed"],
    ],
  ])("a clear of %p takes those runs off the list", async (states, left) => {
    const { api, add, work, after, listed, broker } = await served(isKnown);
    for (const body of ["fails", "sleeps", "ends"]) await add(60, body);
    await work();
    await add(3, "new");
    await post(api, "/v1/queues/runs/clear", JSON.stringify({ states }));
    expect(new Set((await listed()).map(({ state }): string => state))).toEqual(new Set(left));
    await after();
    await assertIndexFits(broker, "runs");
  });

  test("a redrive of the queue lists its runs as ready", async () => {
    const { api, add, work, listed } = await served(isKnown);
    await add(3, "fails");
    await work();
    await post(api, "/v1/queues/runs/redrive", '{"ids":["fails1"]}');
    expect((await listed("state=failed")).length).toBe(2);
    await post(api, "/v1/queues/runs/redrive");
    expect((await listed("state=ready")).length).toBe(3);
  });
});

test("workers finish the sweep after a large clear", async () => {
  const { api, add, work, listed } = await served();
  await add(1_200, "fails");
  await work();
  await post(api, "/v1/queues/runs/clear", '{"states":["dead"]}');
  await work();
  expect(await listed()).toMatchObject([{ id: "r" }]);
});

test("every way to enqueue takes tags, and lists the run at once", async () => {
  const { api, listed } = await served();
  const send = (body: string, headers: Record<string, string>) =>
    ask(api, "/v1/queues/runs/jobs", { method: "POST", body, headers });
  await send("1", { "eddy-tags": "customer:42, a%2Cb%20%C3%BC" });
  await send("2\n", { "content-type": "application/x-ndjson" });
  await post(api, "/v1/queues/runs/batch", '{"jobs":[{"body":3,"tags":["x"]}]}');
  expect((await listed()).map(({ tags }) => tags)).toEqual([["x"], [], ["customer:42", "a,b ü"], []]);
  for (const tags of ["a,,b", "100%", "ü"])
    expectRefusal(await send("1", { "eddy-tags": tags }), 400, "invalid-option");
});

test("the read token sees the list and the timeline, but no value and no log line", async () => {
  const { add, work, read } = await served();
  await add(1, "fails");
  await work();
  const [list, job] = [await read("/v1/runs?state=failed"), await read("/v1/queues/runs/jobs/fails0")];
  expect([list.json, job.json]).toMatchObject([
    { runs: [{ step: "invoice" }] },
    { run: { calls: [{ name: "charge" }, { history: [{ error: "Error: no VAT" }] }] } },
  ]);
  expect(JSON.stringify([list.json, job.json])).not.toContain("hush");
  expect((await read("/v1/runs/cancel", "POST")).status).toBe(403);
});

test("bad filters are refused", async () => {
  const { api } = await served();
  for (const query of ["state=lost", "tag=", "limit=0", "cursor=x", "since=today", "tags=a"])
    expectRefusal(await ask(api, `/v1/runs?${query}`), 400, "invalid-option");
  for (const [action, body] of [
    ["cancel", "{}"],
    ["restart", '{"state":"done"}'],
    ["pause", '{"tag":null}'],
  ])
    expectRefusal(await post(api, `/v1/runs/${action}`, body), 400, "invalid-option");
  const enqueue = (name: string, headers: Record<string, string>) =>
    post(api, `/v1/queues/${name}/jobs`, "1", headers);
  expectRefusal(await enqueue("alerts", { "eddy-tags": "a" }), 400, "invalid-option");
  expectRefusal(await enqueue("runs", { "eddy-id": "a", "eddy-unique": "latest" }), 400, "invalid-option");
  expectRefusal(await ask(api, "/v1/runs?queue=nope"), 404, "unknown-queue");
});
