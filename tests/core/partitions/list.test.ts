import { expect, test } from "bun:test";
import { createJobs, type JobsOptions } from "../../../runtimes/app/mod.ts";
import { PartitionList } from "../../../src/partitions/list.ts";

test("the hash stays the same, because stored jobs depend on it", () => {
  const list = new PartitionList(["a", "b", "c", "d"]);
  const keys = ["1", "2", "3", "acme", "customer:7", "Zoë", "日本", "x".repeat(500)];
  expect(keys.map((key) => list.of(key)).join("")).toBe("cacbccbb");
});

test("a partition that is not hashed gets only the keys that are placed there", () => {
  const before = new PartitionList(["a", "b"]);
  const place = (key: string) => (key === "big" ? "c" : undefined);
  const after = new PartitionList(["c", "a", "b"], { hashed: ["a", "b"], place });
  for (let n = 0; n < 500; n++) expect(after.of(`${n}`)).toBe(before.of(`${n}`));
  expect([after.of("big"), after.first]).toEqual(["c", "a"]);
});

const two = { a: "memory:", b: "memory:" };

test.each<[object, string]>([
  [{ partitions: {} }, "expected names with brokers"],
  [{ partitions: ["memory:"] }, "expected names with brokers"],
  [{ partitions: { "eu-west": "memory:" } }, "a-z, 0-9 and _"],
  [{ partitions: { a: 7 } }, "a URL, or a function"],
  [{ partitions: two, broker: "memory:" }, "either broker or partitions"],
  [{ partitions: two, hashed: [] }, "one or more of a, b"],
  [{ partitions: two, hashed: ["a", "a"] }, "each once"],
  [{ partitions: two, hashed: ["c"] }, "one or more of a, b"],
  [{ place: () => "a" }, "need partitions"],
  [{ partitions: { a: "objects:", b: "objects:b" } }, 'Pass hashed: ["a"]'],
  [{ partitions: { a: "objects:a", b: "objects:b" }, hashed: ["a"] }, 'Write "objects:"'],
])("refuses %j", (options, message) => {
  expect(() => createJobs(options as JobsOptions)).toThrow(message);
});

test("refuses a key that is no text, also without partitions", () => {
  for (const jobs of [createJobs(), createJobs({ partitions: two })])
    for (const key of [undefined, "", 7]) expect(() => jobs.for(key as string)).toThrow("expected a text");
});

test("refuses a place that names no partition, or has to be awaited", () => {
  for (const place of [() => "c", async () => "a"]) {
    const jobs = createJobs({ partitions: two, place: place as () => string });
    expect(() => jobs.for("acme")).toThrow("from place: there is none");
  }
});
