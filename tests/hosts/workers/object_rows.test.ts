/** Pins the rows that a queue's object writes and reads, as workerd counts them. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { resolve } from "node:path";
import type { QueueSizes } from "../../../src/mod.ts";
import { Workerd } from "../../support/workerd.ts";

let workerd: Workerd;
beforeAll(async () => {
  const entry = resolve(import.meta.dir, "object_rows_worker.ts");
  workerd = await Workerd.start({ entry, objects: { QUEUES: "Counted" } });
});
afterAll(() => workerd?.stop());

const rowsOf = (object: string, count: number, delayMs = 0) =>
  workerd.json<{ written: number; read: number; sizes?: QueueSizes }>("/", {
    method: "POST",
    body: JSON.stringify({ object, count, delayMs }),
  });

test("a slow job writes five rows: its enqueue, two alarms, its claim and its ack", async () => {
  await rowsOf("single", 1);
  for (let n = 0; n < 5; n += 1) expect((await rowsOf("single", 1)).written).toBe(5);
});

test("a batch of 16 writes at most 1.2 rows for each job", async () => {
  await rowsOf("batch", 16);
  expect((await rowsOf("batch", 16)).written / 16).toBeLessThanOrEqual(1.2);
});

test("neither a job nor a dashboard reads the 2,000 delayed jobs beside it", async () => {
  await rowsOf("delayed", 1);
  await rowsOf("delayed", 2_000, 86_400_000);
  const poll = await rowsOf("delayed", 0);
  expect(poll).toMatchObject({ written: 0, sizes: { ready: 0, delayed: 2_000 } });
  expect(poll.read).toBeLessThanOrEqual(30);
  const job = await rowsOf("delayed", 1);
  expect(job.read).toBeLessThanOrEqual(60);
  // The alarm goes back to the delayed jobs afterwards.
  expect(job.written).toBe(6);
});

test("neither an idle claim nor a signal reads the jobs that wait", async () => {
  const beside = (count: number) =>
    workerd.json<{ idle: number; signal: number; sizes: QueueSizes }>("/waits", {
      method: "POST",
      body: JSON.stringify({ object: `waits-${count}`, count }),
    });
  const [few, many] = [await beside(100), await beside(2_000)];
  expect(many).toMatchObject({ idle: few.idle, sizes: { ready: 1, delayed: 1_999 } });
  // The index has only the ends of the ids, which a few jobs may share.
  expect(many.signal).toBeLessThanOrEqual(few.signal + 5);
});

test("each record of a save writes one row", async () => {
  const written = (count: number) =>
    workerd.json("/saves", { method: "POST", body: JSON.stringify({ object: `saves-${count}`, count }) });
  expect(await written(0)).toEqual([expect.any(Number), 1, 1]);
  expect(await written(3)).toEqual([expect.any(Number), 4, 4]);
});

test("a verdict's own text joins the appended ones without a further row", async () => {
  const retry = (count: number) =>
    workerd.json<{ written: number; saved: string }>("/retry", {
      method: "POST",
      body: JSON.stringify({ object: `retry-${count}`, count }),
    });
  expect(await retry(1)).toEqual({ written: (await retry(0)).written, saved: "12" });
});

test("a due record sets off the alarm, although the worker has no schedules", async () => {
  const due = await workerd.json("/record", { method: "POST", body: JSON.stringify({ object: "record" }) });
  expect(due).toMatchObject({ records: [{ name: "a" }] });
});
