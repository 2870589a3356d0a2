/** Values at and beyond their limits. The tests count reads, and use no clock. */
import { describe, expect, test } from "bun:test";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { jsonLine } from "../../../runtimes/platform/shared/console_log.ts";
import { testJobs } from "../../../runtimes/testing.ts";
import { boundedJson } from "../../../src/define/json.ts";
import { decodeValue, encodeExactly, encodeValue } from "../../../src/define/values.ts";
import { InvalidOptionError, TooLargeError } from "../../../src/errors.ts";
import { plainError } from "../../../src/util/plain_error.ts";

function chain(levels: number, link = (next) => [next], end: unknown = 1): unknown {
  let value = end;
  for (let level = 0; level < levels; level++) value = link(value);
  return value;
}

const plain = queue("plain");
const runs = queue("runs");

/** Gives a value to each of its uses. Resolves to the refusal's message, or to undefined. */
async function refusalOf(use: keyof typeof LIMITS, value: unknown): Promise<string | undefined> {
  const calls = { progress: (job) => job.progress(value), write: (job) => job.write(value) };
  const handler = plain.handle((job) => (use === "result" ? value : calls[use]?.(job)), {
    keepDone: {},
    maxAttempts: 1,
  });
  const workflow = runs.workflow(async (run) => {
    if (use === "step") await run.step("load", () => value);
    return use === "run's result" ? value : null;
  });
  await using jobs = testJobs(createJobs({ queues: [handler, workflow], log() {} }));
  const to = /step|run|message/.test(use) ? runs : plain;
  try {
    await jobs.enqueue(to, use === "body" ? value : 0, { id: "a" });
    if (use.endsWith("signal")) await jobs.signal(to, "a", "go", value);
    if (use === "message") await jobs.send(to, "a", "go", value);
  } catch (error) {
    return error.message;
  }
  await jobs.run().catch(() => {});
  const { failure, resultLost } = await jobs.find(to, "a");
  return failure?.message ?? resultLost;
}

const LIMITS = {
  body: 16_777_216,
  result: 250_000,
  progress: 250_000,
  write: 250_000,
  signal: 64_000,
  step: 1_048_576,
  "run's result": 1_048_576,
  "run's signal": 64_000,
  message: 64_000,
};

describe.each(Object.entries(LIMITS))("%s", (use, limit) => {
  test("is read no further than its limit", async () => {
    let reads = 0;
    const row = (id) => ({
      get text() {
        reads++;
        return String(id).padEnd(limit / 64);
      },
    });
    const rows = Array.from({ length: 6_400 }, (_, id) => row(id));
    expect(await refusalOf(use, rows)).toMatch(new RegExp(`at least \\d+ \\w+, and ${limit} `));
    // A workflow reads each row once to see whether JSON can hold it.
    expect(reads).toBeLessThan(rows.length + 1_000);
    if (!/step|run|message/.test(use)) expect(reads).toBeLessThan(200);
  });

  test("is refused before a Buffer becomes a list", async () => {
    let calls = 0;
    const file = Object.assign(Buffer.alloc(limit + 1_000), { toJSON: () => ++calls });
    expect(await refusalOf(use, { file })).toContain(`, and ${limit} `);
    expect(calls).toBe(0);
  });

  test("may have 1,000 levels, and no more", async () => {
    expect(await refusalOf(use, chain(1_000))).toBeUndefined();
    expect(await refusalOf(use, chain(1_001))).toContain("nested more than 1000 levels deep");
  });

  test("may be almost as long as its limit", async () => {
    expect(await refusalOf(use, ["x".repeat(limit - 10)])).toBeUndefined();
  });
});

test("a Buffer that fits into a body is refused before it is written", async () => {
  let calls = 0;
  const file = Object.assign(Buffer.alloc(1_000), { toJSON: () => ++calls });
  expect(await refusalOf("body", { file })).toContain("an instance of Buffer at file");
  expect(calls).toBe(0);
});

test.each([
  ["json", ["x".repeat(17e6)]],
  ["text", "x".repeat(17e6)],
  ["bytes", new Uint8Array(17e6)],
])("a body that no broker takes is too large with the codec %s", async (codec, body) => {
  const files = queue("files", { codec }).handle(() => {});
  await using jobs = testJobs(createJobs({ queues: [files], log() {} }));
  const error = await jobs.enqueue(files, body).catch((error) => error);
  expect(error).toBeInstanceOf(TooLargeError);
  expect(error.message).toStartWith("Job 0 for queue files: The body has at least 1700000");
});

test.each([
  ["fields that JSON leaves out", { list: [undefined, () => {}], ["x".repeat(300)]: undefined }],
  ["numbers", [0, -1.5e-7, Number.NaN, Number.NEGATIVE_INFINITY, Math.PI, true, null]],
  ["dates", [new Date(0), new Date(Number.NaN), Object.assign(new Date(0), { toJSON: () => 0 })]],
  ["bytes", [Buffer.alloc(50), new Uint8Array(5), new DataView(new ArrayBuffer(500))]],
  ["wrapped and empty values", [new String("x".repeat(50)), [], {}, "", { "": [] }]],
])("a value with %s fits into exactly its length", (_, value) => {
  const json = JSON.stringify(value);
  expect(boundedJson(value, { maxLength: json.length })).toBe(json);
  expect(() => boundedJson(value, { maxLength: json.length - 1 })).toThrow("too long");
});

describe("in a workflow's value that JSON would change", () => {
  class Row {}

  test.each([
    ["a list", (next) => [next]],
    ["an object", (next) => ({ next })],
    ["a Map", (next) => new Map([["next", next]])],
    ["a Set", (next) => new Set([next])],
  ])("%s is one level", (_, link) => {
    expect(decodeValue(encodeValue(chain(1_000, link, new Date(0)), "It"))).toBeObject();
    expect(() => encodeValue(chain(1_001, link, new Date(0)), "It")).toThrow("more than 1000 levels");
  });

  test("an instance is two levels", () => {
    const link = (next) => Object.assign(new Row(), { next });
    expect(decodeValue(encodeValue(chain(500, link), "It"))).toBeObject();
    expect(() => encodeValue(chain(501, link), "It")).toThrow("more than 1000 levels");
  });

  test("many shallow parts are no nesting", () => {
    const rows = Array.from({ length: 5_000 }, (_, id) => ({ id, at: new Date(id) }));
    expect(decodeValue(encodeValue(rows, "It"))).toEqual(rows);
  });

  test("a value that was stored with more levels is still read", () => {
    const value = chain(1_500, undefined, 1n);
    expect(decodeValue(encodeExactly(value))).toEqual(value);
  });
});

test("a log line leaves out a file's bytes", () => {
  const line = jsonLine({ level: "info", message: "" }, { file: Buffer.alloc(2e6) });
  expect(line).toContain("could not be written");
});

test("only the start of a long list in an error is looked at", () => {
  let looks = 0;
  const rows = new Proxy(Array(100_000).fill(1), {
    getOwnPropertyDescriptor: (list, name) => ++looks && Reflect.getOwnPropertyDescriptor(list, name),
  });
  expect(plainError({ rows }).rows.slice(0, 2)).toEqual([1, 1]);
  expect(looks).toBeLessThan(10_000);
});

describe("an id that is too long", () => {
  const VERBS = "find journal result cancel runNow delete pause resume restart group cancelGroup signal send";

  test.each(VERBS.split(" "))("is refused by %s, with the reason", async (verb) => {
    const jobs = createJobs({ queues: [runs.workflow(() => {})], broker: "memory:", log() {} });
    await using _ = { [Symbol.asyncDispose]: () => jobs.close() };
    await jobs.enqueue(runs, 0);
    const call = (id) => jobs[verb](runs, id, /^s/.test(verb) ? "go" : undefined).catch((error) => error);
    const long = await call("x".repeat(201));
    expect(long).toBeInstanceOf(InvalidOptionError);
    expect(long.message).toContain("expected a text of 1 to 200 characters");
    expect((await call("é".repeat(60))).message).toContain("when encoded, but it has 246");
  });
});
