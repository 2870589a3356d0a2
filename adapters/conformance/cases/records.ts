import {
  type BrokerQueue,
  MAIN_RECORD,
  MAX_RECORDS,
  type NewJob,
  type RecordQuery,
  type RecordSummary,
  type RecordWrite,
} from "../../../src/broker.ts";
import { same, that } from "../assert.ts";
import { type ConformanceCase, LONG_MS } from "../run_cases.ts";
import { ids, leaseId, put, take } from "../steps.ts";

function record(name: string, fields: Partial<RecordWrite> = {}): RecordWrite {
  return { name, ifVersion: undefined, version: "1", value: name, ...fields };
}

function job(id: string): NewJob {
  return { id, body: id, headers: {}, priority: "normal", delayMs: 0, dedupe: true };
}

async function names(queue: BrokerQueue, query: RecordQuery): Promise<string[]> {
  return (await queue.readRecords!(query)).records.map(({ name }) => name);
}

async function summary(queue: BrokerQueue): Promise<RecordSummary | undefined> {
  return (await queue.claim({ leaseId: leaseId(), max: 1, waitMs: 0 })).records;
}

const ALL: RecordQuery = { kind: "range", after: "!", before: "~" };

/** Records: named texts with versions and due times. */
export const recordCases: readonly ConformanceCase[] = [
  {
    name: "records: a write and its jobs take effect only if all versions match",
    needs: ["full"],
    async run({ queue, other, open }) {
      const value = "a|b\n\"ü😀\\ '%s";
      const first = [record("a", { value }), record("b")];
      const both = await Promise.all([queue, other].map((one) => one.writeRecords!(first, [job("one")])));
      same(both.sort(), [false, true], "two writes at once");
      const deletion = record("a", { ifVersion: "1", value: undefined });
      same(
        await other.writeRecords!([deletion, record("b", { ifVersion: "0" })], [job("two")]),
        false,
        "a stale write",
      );
      same(ids(await take(queue, 5)), ["one"], "the jobs");
      await queue.clear?.(["ready", "delayed", "dead"]);
      const { records } = await other.readRecords!({ kind: "named", names: ["a", "absent"] });
      same(records, [{ name: "a", version: "1", value }], "the record");
      same(await other.writeRecords!([deletion], [job("one")]), true, "a deletion");
      same([await names(queue, ALL), await take(queue, 5)], [["b"], []], "the records and jobs after that");
      same(await names((await open()).queue, ALL), [], "another queue");
    },
  },
  {
    name: "records: a range comes in pages, in the order of the names' bytes",
    needs: ["full"],
    async run({ queue }) {
      const many = Array.from({ length: MAX_RECORDS }, (_, n) => record(`b${n}`));
      const large = ["bZ", "b_", "ba", "bb"].map((name) => record(name, { value: "x".repeat(200_000) }));
      await queue.writeRecords!(many, []);
      await queue.writeRecords!([record("b"), record("c"), ...large], []);
      const found: string[] = [];
      for (let hasMore = true; hasMore;) {
        const page = await queue.readRecords!({ kind: "range", after: found.at(-1) ?? "b", before: "c" });
        that(page.records.length <= MAX_RECORDS, "a page has too many records");
        found.push(...page.records.map(({ name }) => name));
        hasMore = page.hasMore;
      }
      same(found, [...many, ...large].map(({ name }) => name).sort(), "the names");
    },
  },
  {
    name: "records: claims report the main version and the first due time, also with a backlog",
    needs: ["full"],
    async run({ queue, other, shortMs, passShort }) {
      await put(queue, "1", "2", "3", "4");
      same(await summary(queue), undefined, "without records");
      await other.writeRecords!([record(MAIN_RECORD), record("later", { dueInMs: LONG_MS })], []);
      const { version, dueInMs = 0 } = (await summary(queue)) ?? {};
      that(version === "1" && dueInMs > 0 && dueInMs <= LONG_MS, `version ${version} is due in ${dueInMs}`);
      await other.writeRecords!([record("a", { dueInMs: shortMs }), record("b", { dueInMs: 0 })], []);
      await passShort();
      same(await names(queue, { kind: "due" }), ["b", "a"], "the due records");
      await queue.pause!();
      same((await summary(queue))?.dueInMs, undefined, "during a pause");
      await queue.resume!();
      same(await summary(queue), { version: "1", dueInMs: 0 }, "after the pause");
      const all = ["a", "b", "later", MAIN_RECORD];
      await other.writeRecords!(
        all.map((name) => record(name, { ifVersion: "1", version: "2" })),
        [],
      );
      same(await summary(queue), { version: "2" }, "without due times");
    },
  },
  {
    name: "records: a write wakes the queue's watches",
    needs: ["full", "wake"],
    async run({ queue, other, until }) {
      let wakes = 0;
      const watch = await queue.watch!(
        () => {
          wakes += 1;
        },
        () => {},
      );
      await other.writeRecords!([record("a", { dueInMs: LONG_MS })], []);
      await until(() => wakes > 0, "the watch was woken");
      await watch.close();
    },
  },
];
