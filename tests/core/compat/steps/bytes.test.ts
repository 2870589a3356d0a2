/** Bytes, and other values that JSON would lose, in steps, bodies, signals and results. */
import { describe, expect, test } from "bun:test";
import { createClient } from "../../../../src/http/clients/client.ts";
import { InvalidBodyError, queue } from "../../../../src/mod.ts";
import { defineWorker, Producer, testWorker } from "../../../support/parts.ts";
import { noStrayRejections, World } from "../../../support/world.ts";
import { flow } from "../waits/flow.ts";
import { failOnce } from "./run.ts";

noStrayRejections();

const all = Uint8Array.from({ length: 30_000 }, (_, n) => n % 256);
const BYTES: [string, unknown][] = [
  ["ArrayBuffer", all.buffer],
  ["Uint8Array", all.subarray(3, 900)],
  ["Uint8Array", new Uint8Array()],
  ["Float32Array", Float32Array.of(0.5, -2)],
  ["BigInt64Array", BigInt64Array.of(-1n)],
  ["DataView", new DataView(all.buffer.slice(0, 8))],
];

/** Returns what a handler gets from a step, in two attempts. Blobs need the real event loop. */
async function throughStep<T>(value: T) {
  const seen: T[] = [];
  const work = queue("work").handle(async (job) => {
    seen.push(await job.step("get", () => value));
    failOnce(job);
  });
  const jobs = testWorker(defineWorker({ queues: [work], log: () => {} }));
  await jobs.enqueue(work, null);
  await jobs.run();
  expect(seen).toHaveLength(2);
  return seen;
}

describe("a step", () => {
  test.each([...BYTES, ["Buffer", Buffer.from("hello")]])("keeps a %s", async (name, bytes) => {
    for (const seen of await throughStep({ in: new Map([[1, [bytes]]]) })) {
      const [copy] = seen.in.get(1) as unknown[];
      expect([copy?.constructor.name, copy]).toEqual([name, bytes]);
    }
  });

  test("keeps the fields that a Buffer has as JSON", async () => {
    const [, buffer] = await throughStep(Buffer.from("hi") as unknown as object);
    expect([Reflect.get(buffer!, "type"), Reflect.get(buffer!, "data")]).toEqual(["Buffer", [104, 105]]);
  });

  test("keeps blobs and files", async () => {
    const value = [new Blob([all], { type: "image/png" }), new File(["hi"], "a.txt", { lastModified: 5 })];
    for (const [blob, file] of await throughStep(value as [Blob, File])) {
      expect([blob.type, await blob.bytes()]).toEqual(["image/png", all]);
      expect([file.name, file.lastModified, await file.text()]).toEqual(["a.txt", 5, "hi"]);
    }
  });

  test("gives a stream that cannot be read", async () => {
    for (const stream of await throughStep(new Blob(["hi"]).stream()))
      await expect(stream.getReader().read()).rejects.toThrow("cannot save a stream");
  });

  test.each([
    ["Response", new Response("hi")],
    ["RegExp", /a/],
    ["ReadableStream", new ReadableStream()],
  ])("that returns a %s goes on, with one warning", async (name, value) => {
    const { after, logs, warnings } = await flow("worker", async (job) => {
      for (const step of ["plain", "a", "b"])
        await job.step(step, () => (step === "plain" ? [{}] : { value }));
    });
    expect((await after())?.state).toBe("done");
    expect([logs, warnings]).toMatchObject([[expect.stringContaining(name)], [{ step: "a" }]]);
  });
});

describe("a JSON body", () => {
  test.each([
    ...BYTES.filter(([name]) => name !== "BigInt64Array"),
    ["Blob", new Blob(["hi"])],
    ["Map", new Map([[1, 2]])],
    ["Set", new Set([1])],
    ["Error", new Error("no")],
    ["Buffer", Buffer.from("hi")],
  ])("with a %s is refused", async (name, file) => {
    const world = new World();
    const producer = new Producer({ broker: world.broker.engine, platform: world.platform });
    const refusal = await producer.enqueue(queue("work"), { file }).catch((error) => error);
    expect([refusal, refusal.message]).toEqual([expect.any(InvalidBodyError), expect.stringContaining(name)]);
    expect(await world.peek("ready")).toEqual([]);
    const client = createClient({ url: "http://127.0.0.1", token: "t", fetch: () => Promise.reject() });
    await expect(client.enqueue("work", { file })).rejects.toThrow(name);
  });
});

test("a signal with bytes is refused, and a result with bytes gets a warning", async () => {
  const { after, signal, logs } = await flow("worker", () => ({ file: all.subarray(0, 2) }));
  await expect(signal("file", all.subarray(0, 2))).rejects.toThrow("instance of Uint8Array");
  expect([(await after())?.state, logs]).toEqual([
    "done",
    [expect.stringContaining("instance of Uint8Array")],
  ]);
});
