/** No value makes Eddy work longer than in proportion to its stored size. The tests use no clock. */
import { describe, expect, test } from "bun:test";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { fieldJson, jsonLine } from "../../../runtimes/platform/shared/console_log.ts";
import { testJobs } from "../../../runtimes/testing.ts";
import { encodeBody } from "../../../src/define/body.ts";
import type { Job } from "../../../src/define/job.ts";
import { shownResult, shownValue } from "../../../src/define/shown_value.ts";
import { decodeValue, encodeExactly, encodeValue } from "../../../src/define/values.ts";
import { plainError } from "../../../src/util/plain_error.ts";
import { sized } from "../../support/sized.ts";
import { app } from "./app.ts";

/** Each layer doubles the paths to the next. */
function layers(count: number, needs: unknown = "leaf"): unknown {
  return count === 0 ? needs : layers(count - 1, [{ needs }, { needs }]);
}

function chain(levels: number, link: (next: unknown) => unknown = (next) => [next]): unknown {
  let value: unknown = 1;
  for (let level = 0; level < levels; level++) value = link(value);
  return value;
}

const partsIn = (shown: unknown): number =>
  Object(shown) === shown ? Object.values(shown as object).reduce((sum, one) => sum + partsIn(one), 1) : 1;

describe("at ten times the stored size, the work is at most twelve times as much", () => {
  class Row {}
  const SHAPES = {
    "shared parts": { make: () => ({}), hasCycles: false },
    cycles: { make: () => ({}), hasCycles: true },
    "instances with cycles": { make: () => new Row(), hasCycles: true },
    "errors with cycles": { make: () => Object.assign(new Error("no"), { stack: "" }), hasCycles: true },
  };

  /** Stores and shows rows with random links. Counts each read of a row, and each shown part. */
  function measure(shape: keyof typeof SHAPES, seed: number, count: number) {
    const { make, hasCycles } = SHAPES[shape];
    let draws = 0;
    const below = (limit: number) => Number(Bun.hash.wyhash(`${seed} ${draws++}`) % BigInt(limit));
    let reads = 0;
    const rows: object[] = Array.from({ length: count }, make);
    for (const [at, row] of rows.entries()) {
      // Each row links twice to the two before it, so there are over 2 ** 30 paths.
      const links = [1, 1 + below(2), 1 + below(2)].flatMap((back) => rows[at - back] ?? []);
      if (hasCycles) links.push(rows[below(count)] as object);
      const fields = { name: `row ${1_000 + at}`, links };
      for (const [name, value] of Object.entries(fields))
        Object.defineProperty(row, name, { enumerable: true, get: () => ++reads && value });
    }
    const json = encodeValue(rows.at(-1), "It");
    const stored = { size: json.length, reads };
    const shown = shownValue(decodeValue(json, "shown"));
    const text = JSON.stringify(shown);
    expect(new Set(text.match(/row \d+/g)).size).toBe(count);
    reads = 0;
    expect(() => encodeBody("json", rows.at(-1))).toThrow(/cycle|shared parts/);
    jsonLine({ level: "info", message: "" }, { row: rows.at(-1) });
    plainError(rows.at(-1));
    return { ...stored, shown: partsIn(shown), characters: text.length, refusals: reads };
  }

  test.each(Object.keys(SHAPES) as (keyof typeof SHAPES)[])("%s", (shape) => {
    const worst = { reads: 0, shown: 0, characters: 0, refusals: 0 };
    for (let seed = 1; seed <= sized(3, 100); seed++) {
      const [small, large] = [measure(shape, seed, 32), measure(shape, seed, 320)];
      expect(large.size / small.size).toBeWithin(9, 12);
      for (const work of Object.keys(worst) as (keyof typeof worst)[]) {
        const growth = (large[work] / small[work]) * (10 / (large.size / small.size));
        expect(growth, `${work} with seed ${seed}`).toBeLessThanOrEqual(12);
        worst[work] = Math.max(worst[work], Number(growth.toFixed(1)));
      }
      if (seed === 1) console.log(shape, JSON.stringify({ small, large }));
    }
    console.log(shape, "worst growth", JSON.stringify(worst));
  });
});

describe("a workflow", () => {
  test("stores shared parts once, and gets them back", async () => {
    const one = await app("worker", async (run, { see }) => {
      const [first, second] = (await run.step("plan", () => layers(60))) as { needs: unknown }[];
      see(first?.needs === second?.needs);
      run.log.info("planned", { first });
      expect(() => run.progress(first)).toThrow("shared parts");
    });
    expect((await one.after()).state).toBe("done");
    expect(one.seen).toEqual([true]);
  });

  test("keeps a few shared parts as plain JSON", () => {
    expect(encodeValue(layers(5), "It")).toBe(JSON.stringify(layers(5)));
  });

  test("reads a shared secret field once", () => {
    let reads = 0;
    const config = Object.defineProperty({}, "a", { enumerable: true, get: () => ++reads });
    encodeValue([new Date(), ...Array.from({ length: 100 }, () => ({ config }))], "It");
    expect(reads).toBeLessThan(10);
  });

  test("refuses views that would copy one buffer again and again", () => {
    const buffer = new ArrayBuffer(1_000_000);
    const views = Array.from({ length: 10_000 }, () => new Uint8Array(buffer));
    expect(() => encodeValue(views, "It")).toThrow("has at least 2020000 bytes");
  });

  test("stores 1,000 levels, and refuses what the runtime could not read", () => {
    const json = encodeValue(
      chain(999, (next) => ({ next, at: 1n })),
      "It",
    );
    expect(encodeValue(decodeValue(json), "It")).toBe(json);
    expect(() => encodeValue(chain(200_000), "It")).toThrow("more than 1000 levels");
    const deep = JSON.stringify({
      "eddy:value": [...Array.from({ length: 200_000 }, (_, at) => [at + 1]), 0],
    });
    expect(() => decodeValue(deep)).toThrow("nested too deeply");
    expect(decodeValue(deep, "shown")).toBe("[nested too deeply]");
  });
});

describe("a page", () => {
  const stored = (value: unknown) => decodeValue(encodeExactly(value)!, "shown");
  const text = "x".repeat(100_000);

  test.each([
    ["a shared text", Array(5_000).fill(text), "[repeated]"],
    ["a shared key", Array(5_000).fill({ [text]: 1 }), "[repeated]"],
    ["holes", Object.assign([], { 4000000000: "last" }), "last"],
    ["deep nesting", chain(3_000), "[nested too deeply]"],
  ])("cuts %s", (_, value, mark) => {
    const shown = JSON.stringify(shownValue(stored(value)));
    expect(shown).toContain(mark);
    expect(shown.length).toBeLessThan(15 * encodeExactly(value)!.length);
  });

  test("shows equal texts of plain JSON, and the shared parts of a result, in full", () => {
    const equal = Array(100).fill(text.slice(0, 1_000));
    expect(shownValue(stored(equal))).toEqual(equal);
    expect(shownResult(stored([1n, layers(12)]))).toEqual(["1", layers(12)]);
  });
});

describe("JSON is refused at once", () => {
  const cycle: unknown[] = [];
  cycle.push({ cycle });
  const shared = layers(60);

  test.each(
    [
      ["shared parts", shared, "shared parts would add over 16777216 characters"],
      ["shared parts behind toJSON", { toJSON: () => shared }, "shared parts"],
      ["a shared text", Array(1_000_000).fill("x".repeat(500)), "shared parts"],
      ["holes", new Array(4e9), "shared parts"],
      ["a cycle", cycle, "it has a cycle."],
      ["a BigInt", [1n], "it has a BigInt."],
      ["a toJSON that throws", { toJSON: () => JSON.parse("secret") }, "a toJSON method has thrown."],
      ["deep nesting", chain(200_000), "more than 1000 levels"],
    ].map(([name, value, why]) => [name as string, () => value, why as string] as const),
  )("for a body with %s", (_, body, why) => {
    expect(() => encodeBody("json", body())).toThrow(why);
  });

  test("but not for a large body that repeats a part", () => {
    const body = Array(5_000).fill({ text: "x".repeat(1_000) });
    expect(encodeBody("json", body)).toBe(JSON.stringify(body));
  });

  test("for a log line, unless the parts are in an error", () => {
    expect(jsonLine({ level: "info", message: "" }, { shared })).toContain("could not be written");
    expect(fieldJson(Object.assign(new Error("no"), { shared, cycle }))).toBe('"Error: no"');
  });

  const USES: Record<string, (job: Job<unknown>) => unknown> = {
    "job.progress": (job) => job.progress(shared),
    "job.write": (job) => job.write(shared),
    "job.enqueue": (job) => job.enqueue(queue("plain"), shared),
  };
  test.each(Object.keys(USES))("for %s", async (name) => {
    const plain = queue("plain").handle((job) => USES[name]?.(job), { maxAttempts: 1 });
    await using jobs = testJobs(createJobs({ queues: [plain], log() {} }));
    await jobs.enqueue(plain, 0);
    expect((await jobs.run())[0]?.error?.message).toContain("shared parts");
  });

  test("for a plain job's signal and result", async () => {
    const plain = queue("plain").handle(() => shared, { keepDone: {} });
    await using jobs = testJobs(createJobs({ queues: [plain], log() {} }));
    await jobs.enqueue(plain, 0, { id: "a" });
    await expect(jobs.signal(plain, "a", "go", shared)).rejects.toThrow("shared parts");
    await jobs.run();
    expect((await jobs.find(plain, "a"))?.resultLost).toContain("shared parts");
  });
});
