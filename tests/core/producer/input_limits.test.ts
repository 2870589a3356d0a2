// needs: slow
/** Oversized headers and deeply nested bodies are refused on every way in, with their limit. */
import { expect, test } from "bun:test";
import { job, put } from "../../../adapters/conformance/steps.ts";
import { localApi } from "../../support/local_api.ts";
import { World } from "../../support/world.ts";

const nested = (levels: number) => "[".repeat(levels) + "]".repeat(levels);
const headersOf = (count: number, length: number) =>
  Object.fromEntries(Array.from({ length: count }, (_, n) => [`h${n}`, "v".repeat(length)]));

/** Enqueues a job in each way. Returns "accepted" or the refusal for each. */
async function tryAll(json: string, headers: Record<string, string>) {
  const world = new World();
  const { work, producer, client, app } = localApi(world);
  const body = JSON.parse(json);
  const own = Object.fromEntries(
    Object.entries(headers).map(([name, text]) => [`eddy-header-${name}`, text]),
  );
  const post = async (path: string, body: string, headers = {}) => {
    const response = await app.request(`/v1/queues/work/${path}`, { method: "POST", body, headers });
    if (!response.ok) throw new Error(response.status < 500 ? await response.text() : "internal");
  };
  const outcome = (sent: Promise<unknown>) => sent.then(() => "accepted", String);
  const outcomes: string[] = [];
  const [parent] = await world.add(1);
  const worker = await world.start(async (job) => {
    if (job.id === parent) outcomes.push(await outcome(job.enqueue(work, body, { headers })));
  });
  await world.untilEmpty();
  await world.platform.run(worker.stop());
  const others = [
    producer.enqueue(work, body, { headers }),
    producer.enqueueRaw(work, [{ body: json, headers }]),
    client.enqueue(work, body, { headers }),
    post("jobs", json, own),
    post("jobs", json, { ...own, "content-type": "application/x-ndjson" }),
    post("batch", `{"jobs":[{"body":${json},"headers":${JSON.stringify(headers)}}]}`),
  ];
  return [...outcomes, ...(await Promise.all(others.map(outcome)))];
}

test.each([
  ["1,001 levels", "1000 levels", nested(1_001), {}],
  ["100,000 levels", "1000 levels", nested(100_000), {}],
  ["long headers", "64000 characters", "1", headersOf(16, 4_000)],
  ["many headers", "1000 headers", "1", headersOf(1_001, 1)],
  ["a job at the limits", "accepted", `[${nested(999)},{}]`, headersOf(1_000, 60)],
  [
    "brackets in texts and in a row",
    "accepted",
    JSON.stringify([`"${"[".repeat(3_000)}\\`, ...Array(3_000).fill({})]),
    {},
  ],
])("%s: %s", async (_, expected, json, headers) => {
  expect(await tryAll(json, headers)).toEqual(Array(7).fill(expect.stringContaining(expected)));
});

test("a stored job beyond the limits still runs", async () => {
  const world = new World();
  const queue = world.broker.engine.queue("work", { leaseMs: 1, requestTimeoutMs: 1, dedupeWindowMs: 0 });
  await queue.open();
  await put(queue, job("old", { body: nested(2_000), headers: headersOf(50, 4_000) }));
  const got: unknown[] = [];
  const worker = await world.start((job) => got.push(JSON.stringify(job.body), job.headers));
  await world.untilEmpty();
  await world.platform.run(worker.stop());
  expect(got).toEqual([nested(2_000), headersOf(50, 4_000)]);
});
