/**
 * Cases for commits. See `src/port/commit.ts`.
 *
 * @module
 */
import {
  ANY_SIGNAL,
  type BrokerQueue,
  type Commit,
  type FollowUp,
  MAX_RECORD_LENGTH,
  MAX_RECORDS,
  MOST_SIGNALS_LENGTH,
  type NewJob,
  type Settlement,
  type Verdict,
} from "../../../src/broker.ts";
import { same, that } from "../assert.ts";
import { group, outcomeOf } from "../group_steps.ts";
import { type ConformanceCase, LONG_MS } from "../run_cases.ts";
import { invoke, ref, signalsOf, stateOf, waitFor } from "../signal_steps.ts";
import { ACK, claim, DEAD, ids, idsOf, job, put, RELEASE, RETRY, settle, take, takeOne } from "../steps.ts";

const SAVE = { kind: "save", saved: "1" } as const;
const KINDS: readonly Settlement["verdict"][] = [SAVE, ACK, RETRY, DEAD, RELEASE];
const KEEP = { kind: "ack", keep: { forMs: LONG_MS, most: 10 } } as const satisfies Verdict;
const RANGE = { kind: "range", after: "r:", before: "r;" } as const;
const TEXT = '"€\n\\| '.repeat(500);

/** Returns a commit that writes the record `name`, adds the job `name` to a queue, and answers its job `p`. */
function commitOf(name: string, target: BrokerQueue): Commit<FollowUp> {
  return {
    writes: [{ name, version: "1", value: "new" }],
    enqueue: [{ queue: target.name, job: job(name, { dedupe: true }), dedupeWindowMs: LONG_MS }],
    messages: [{ ...ref(target, "p"), kind: "answer", value: name }],
  };
}

async function valuesOf(queue: BrokerQueue, ...names: string[]): Promise<(string | undefined)[]> {
  const page = await queue.readRecords?.({ kind: "named", names });
  return names.map((name) => page?.records.find((one) => one.name === name)?.value);
}

async function namesOf(queue: BrokerQueue): Promise<string[] | undefined> {
  return (await queue.readRecords?.(RANGE))?.records.map(({ name }) => name);
}

/** Returns a job with the records `r:NAME:1`, which is empty, and `r:NAME:2`. */
function withRecords(id: string, name: string, more: Partial<NewJob> = {}): NewJob {
  const records = ["", TEXT].map((value, at) => ({ name: `r:${name}:${at + 1}`, version: "1", value }));
  return job(id, { dedupe: true, records, ...more });
}

async function isTaken(queue: BrokerQueue, id: string): Promise<boolean | undefined> {
  return (await put(queue, job(id, { dedupe: true })))[0]?.duplicate;
}

export const commitCases: readonly ConformanceCase[] = [
  {
    name: "commit: a save and each verdict write records, add jobs and wake jobs",
    needs: ["full"],
    async run({ open }) {
      for (const verdict of KINDS) {
        const [{ queue, other }, { queue: theirs }] = [await open(), await open()];
        await put(theirs, "p");
        await settle(theirs, await take(theirs), waitFor(["a"]));
        await put(queue, "a");
        const settlement = {
          delivery: await takeOne(queue),
          verdict: { ...verdict, ...commitOf("x", theirs) },
        };
        for (const _ of [1, 2]) same([...(await queue.settle([settlement]))], ["done"], verdict.kind);
        same(await valuesOf(other, "x"), ["new"], `the record of ${verdict.kind}`);
        same(ids(await take(theirs)).sort(), ["p", "x"], `the jobs after ${verdict.kind}`);
        if (verdict.kind === "save") same(await stateOf(other, "a"), "held", "the job after a save");
        else same((await signalsOf(theirs, "p")).map(String), ["a,x"], `the answer of ${verdict.kind}`);
      }
    },
  },
  {
    name: "commit: has no effect after the lease has ended, or after a cancel",
    needs: ["full"],
    async run({ open }) {
      const [{ queue, other }, { queue: theirs }] = [await open(), await open()];
      await put(theirs, job("p", { delayMs: LONG_MS }));
      await put(queue, "lost", "cancelled");
      const held = [...(await take(queue, 1, "ends")), await takeOne(queue)];
      await queue.settle(held.map((delivery) => ({ delivery, verdict: SAVE })));
      await queue.abandon?.(["ends"]);
      const writes = [{ name: "x", version: "1", value: "kept" }];
      await other.settle([{ delivery: await takeOne(other), verdict: { ...SAVE, saved: "2", writes } }]);
      await other.cancel?.("cancelled");
      for (const verdict of KINDS)
        await queue.settle(
          held.map((delivery) => ({ delivery, verdict: { ...verdict, ...commitOf("x", theirs) } })),
        );
      same(await valuesOf(other, "x"), ["kept"], "the record");
      same([ids(await take(theirs)), await signalsOf(theirs, "p")], [[], []], "the jobs and the answers");
    },
  },
  {
    name: "commit: among the acks of one lease, only those that end their jobs write",
    needs: ["full", "atomic"],
    async run({ queue, other }) {
      await put(queue, "a", "b", "c", "d");
      const held = await take(queue);
      const ack = (value: string, from: number, to: number): Promise<unknown> =>
        queue.settle(
          held.slice(from, to).map((delivery) => ({
            delivery,
            verdict: { ...KEEP, writes: [{ name: delivery.id, version: "1", value }] },
          })),
        );
      await ack("first", 0, 2);
      await other.cancel?.("d");
      await ack("second", 1, 4);
      same(await valuesOf(other, "a", "b", "c", "d"), ["first", "first", "second", undefined], "the records");
    },
  },
  {
    name: "commit: replaces and deletes records, and makes them due",
    needs: ["full"],
    async run({ queue, other }) {
      const write = (name: string) => ({ name, ifVersion: undefined, version: "1", value: "old" });
      await other.writeRecords?.([write("a"), write("b")], []);
      await put(queue, "job");
      const writes = [
        { name: "a", version: "2", value: undefined },
        { name: "b", version: "2", value: "new", dueInMs: 0 },
        { name: "absent", version: "2", value: undefined },
      ];
      await settle(queue, await take(queue), { kind: "ack", writes });
      same(await valuesOf(other, "a", "b", "absent"), [undefined, "new", undefined], "the records");
      same((await claim(other, 1)).records?.dueInMs, 0, "the summary");
      const due = await other.readRecords?.({ kind: "due" });
      same(due?.records, [{ name: "b", version: "2", value: "new" }], "the due records");
      const deletion = { ...write("b"), ifVersion: "2", value: undefined };
      same(await other.writeRecords?.([deletion], []), true, "a write with the commit's version");
      same((await claim(other, 1)).records?.dueInMs, undefined, "the summary after it");
    },
  },
  {
    name: "commit: stores the largest records, which can be listed and deleted",
    needs: ["full"],
    async run({ queue, other }) {
      await put(queue, "a");
      const names = idsOf("big:", 6);
      const value = '"€\n\\'.repeat(MAX_RECORD_LENGTH / 4);
      const writes = names.map((name) => ({ name, version: "1", value }));
      await queue.settle([{ delivery: await takeOne(queue), verdict: { ...SAVE, writes } }]);
      that(
        (await valuesOf(other, ...names)).every((one) => one === value),
        "a record has changed",
      );
      const range = { kind: "range", after: "big:", before: "big;" } as const;
      same((await other.readRecords?.(range))?.records[0]?.name, "big:1", "the first of the range");
      const deletions = names.map((name) => ({ name, ifVersion: "1", version: "2", value: undefined }));
      same(await other.writeRecords?.(deletions, []), true, "the deletion");
      same((await queue.readRecords?.(range))?.records, [], "the records after it");
    },
  },
  {
    name: "commit: an enqueue stores the records of the jobs that it adds, and only once",
    needs: ["full"],
    async run({ queue, other }) {
      const jobs = [
        withRecords("a", "a"),
        withRecords("a", "copy"),
        withRecords("b", "b", { dedupe: false }),
      ];
      await queue.enqueue("first", jobs);
      same(await namesOf(other), ["r:a:1", "r:a:2", "r:b:1", "r:b:2"], "the records");
      same(await valuesOf(other, "r:a:1", "r:a:2"), ["", TEXT], "their values");
      const writes = [
        { name: "r:a:1", version: "2", value: undefined },
        { name: "r:a:2", version: "2", value: "" },
      ];
      await other.settle([{ delivery: await takeOne(other), verdict: { ...SAVE, writes } }]);
      const deletion = { name: "r:b:1", ifVersion: "1", version: "2", value: undefined };
      same(await other.writeRecords?.([deletion], []), true, "a write with the version of the job's record");
      await queue.enqueue("first", jobs);
      await put(queue, withRecords("a", "a"), withRecords("c", "c", { delayMs: LONG_MS }));
      same(await namesOf(other), ["r:a:2", "r:b:2", "r:c:1", "r:c:2"], "after a repeat and a duplicate");
      same(await valuesOf(other, "r:a:1", "r:a:2"), [undefined, ""], "the changed records");
    },
  },
  {
    name: "commit: the jobs of a save and of each verdict bring their records, also to another queue",
    needs: ["full"],
    async run({ open }) {
      for (const verdict of KINDS) {
        const [{ queue, other }, { queue: theirs }] = [await open(), await open()];
        await put(queue, "a");
        await put(theirs, job("taken", { dedupe: true }));
        const enqueue = [
          { queue: queue.name, job: withRecords("x", "own"), dedupeWindowMs: LONG_MS },
          { queue: theirs.name, job: withRecords("taken", "taken"), dedupeWindowMs: LONG_MS },
          { queue: theirs.name, job: withRecords("x", "x"), dedupeWindowMs: LONG_MS },
        ];
        const settlement = { delivery: await takeOne(queue), verdict: { ...verdict, enqueue } };
        await queue.settle([settlement]);
        same(await namesOf(other), ["r:own:1", "r:own:2"], `the own records of ${verdict.kind}`);
        same(await valuesOf(theirs, "r:x:1", "r:x:2"), ["", TEXT], `the other records of ${verdict.kind}`);
        await theirs.writeRecords?.([{ name: "r:x:1", ifVersion: "1", version: "2", value: undefined }], []);
        await queue.settle([settlement]);
        same(await namesOf(theirs), ["r:x:2"], `the records after a repeated ${verdict.kind}`);
      }
    },
  },
  {
    name: "commit: one enqueue stores thousands of records, and a range returns as many as its limit",
    needs: ["full"],
    async run({ queue, other }) {
      const names = idsOf("r:", 3_000).sort();
      const jobs = idsOf("j", 200).map((id, at) => {
        const own = names.slice(at * 15, at * 15 + 15);
        return job(id, { records: own.map((name) => ({ name, version: "1", value: "" })) });
      });
      await put(queue, ...jobs);
      for (const [start, limit, hasMore] of [
        [0, 1, true],
        [0, MAX_RECORDS, true],
        [2_990, 9, true],
        [2_990, 11, false],
      ] as const) {
        const page = await other.readRecords?.({ ...RANGE, after: names[start - 1] ?? "r:", limit });
        const found = [page?.records.map(({ name }) => name), page?.hasMore];
        same(found, [names.slice(start, start + limit), hasMore], `${limit} from ${start} on`);
      }
    },
  },
  {
    name: "commit: a job that a save has added answers while its parent is held",
    needs: ["full"],
    async run({ queue, open }) {
      const { queue: theirs } = await open();
      await put(queue, "p");
      const delivery = await takeOne(queue);
      const { enqueue } = invoke(ref(queue, "p"), ref(theirs, "c"));
      await queue.settle([{ delivery, verdict: { ...SAVE, enqueue } }]);
      const messages = [{ ...ref(queue, "p"), kind: "answer", value: "1" } as const];
      await settle(theirs, await take(theirs), { kind: "ack", messages });
      same((await signalsOf(queue, "p")).map(String), ["c,1"], "the answer");
      await settle(queue, [delivery], waitFor([ANY_SIGNAL]));
      same(await stateOf(queue, "p"), "ready", "the parent");
    },
  },
  {
    name: "commit: any signal ends a wait for all names",
    needs: ["full"],
    async run({ queue, other }) {
      await put(queue, "a");
      await other.signal?.("a", "seen", "1");
      await settle(queue, await take(queue), waitFor([ANY_SIGNAL], { seen: 1 }));
      same(await stateOf(other, "a"), "delayed", "after a signal that it has seen");
      await other.signal?.("a", "new", "1");
      same(await stateOf(other, "a"), "ready", "after a new signal");
    },
  },
  {
    name: "commit: a wait forgets signals that it has seen, which frees their names and room",
    needs: ["full"],
    async run({ queue, other }) {
      const large = "x".repeat(MOST_SIGNALS_LENGTH - 100);
      await put(queue, "a");
      for (const name of ["one", "two"]) await other.signal?.("a", name, name === "one" ? large : "2");
      const held = await take(queue);
      await other.signal?.("a", "late", "3");
      const verdict = waitFor([ANY_SIGNAL], { seen: 2, forgets: ["one", "late", "absent"] });
      await settle(queue, held, verdict);
      same((await signalsOf(other, "a")).map(String), ["two,2", "late,3"], "the signals");
      same(await other.signal?.("a", "one", large), "delivered", "the same signal again");
      await settle(queue, held, verdict);
      const again = await take(queue);
      same(
        again[0]?.signals?.map(([name]) => name),
        ["two", "late", "one"],
        "the next delivery's signals",
      );
      await settle(queue, again, waitFor([ANY_SIGNAL], { seen: 3, forgets: ["one", "two", "late"] }));
      same([await stateOf(other, "a"), await signalsOf(other, "a")], ["delayed", []], "without signals");
      await other.signal?.("a", "two", "4");
      same((await takeOne(queue)).signals?.map(String), ["two,4"], "after one more");
    },
  },
  {
    name: "commit: a signal with a reserve leaves that much room for others",
    needs: ["full"],
    async run({ queue, other }) {
      await put(queue, "a");
      await other.signal?.("a", "one", "x".repeat(MOST_SIGNALS_LENGTH - 2_000));
      const value = "x".repeat(600);
      same(await other.signal?.("a", "two", value, 1_000), "delivered", "a signal that fits");
      same(await other.signal?.("a", "two", value, 1_000), "repeated", "the same signal again");
      same(await other.signal?.("a", "three", value, 1_000), "full", "a signal that needs the reserve");
      same(await other.signal?.("a", "three", value), "delivered", "that signal without a reserve");
    },
  },
  {
    name: "commit: a wait can keep the children of the one before",
    needs: ["full"],
    async run({ queue, open }) {
      const { queue: theirs } = await open();
      await put(queue, "p");
      await settle(queue, await take(queue), invoke(ref(queue, "p"), ref(theirs, "c")));
      await queue.runNow?.("p");
      await settle(queue, await take(queue), waitFor([ANY_SIGNAL], { keepsChildren: true }));
      await queue.cancel?.("p");
      same(await stateOf(theirs, "c"), "absent", "the child");
    },
  },
  {
    name: "commit: watchers are notified when a held job gets a signal or an answer",
    needs: ["full", "wake"],
    async run({ queue, other, until }) {
      await put(queue, "a", "b", "c");
      await queue.settle((await take(queue, 2)).map((delivery) => ({ delivery, verdict: SAVE })));
      const notified = new Set<string>();
      const ignore = (): void => {};
      const watch = await queue.watch?.(ignore, ignore, (id) => notified.add(id));
      await other.signal?.("a", "name", "1");
      await until(() => notified.has("a"), "the news of the signal");
      const messages = [{ ...ref(queue, "b"), kind: "answer", value: "1" } as const];
      await settle(other, await take(other), { kind: "ack", messages });
      await until(() => notified.has("b"), "the news of the answer");
      await watch?.close();
    },
  },
  {
    name: "commit: an ack and a dead letter can keep their id for longer than the window",
    needs: ["full"],
    async run({ open, shortMs, passShort }) {
      const { queue, other } = await open({ dedupeWindowMs: shortMs });
      await put(queue, ...["done", "dead"].map((id) => job(id, { dedupe: true })));
      await settle(queue, [await takeOne(queue)], { ...KEEP, keepIdMs: LONG_MS });
      await settle(queue, [await takeOne(queue)], { ...DEAD, keepIdMs: LONG_MS });
      await passShort();
      await passShort();
      same([await isTaken(other, "done"), await isTaken(other, "dead")], [true, true], "the ids");
      same(await stateOf(other, "done"), "done", "the job that is done");
      await other.cancel?.("dead");
      same(await isTaken(other, "dead"), false, "the id of a dead letter that was cancelled");
    },
  },
  {
    name: "commit: forget deletes a job that is done, and frees its id",
    needs: ["full"],
    async run({ queue, other }) {
      await put(queue, job("a", { dedupe: true }));
      same(await other.forget?.("a"), false, "a job that is ready");
      await settle(queue, await take(queue), { ...KEEP, keepIdMs: LONG_MS });
      same([await other.forget?.("a"), await other.forget?.("a")], [true, false], "a job that is done");
      same([await stateOf(queue, "a"), await queue.peek?.("done", 5)], ["absent", []], "the lookups");
      same(await isTaken(queue, "a"), false, "its id");
      same(ids(await take(queue)), ["a"], "the new job");
    },
  },
  {
    name: "commit: forget spares a job that was done after the one that its caller has seen",
    needs: ["full"],
    async run({ queue, other }) {
      await put(queue, job("a", { dedupe: true }), job("b", { dedupe: true }));
      await settle(queue, await take(queue), KEEP);
      const found = (await other.find?.("a"))?.doneAt ?? 0;
      const listed = (await other.peek?.("done", 5))?.find(({ id }) => id === "b")?.doneAt ?? 0;
      const forgetBoth = (earlierMs: number) =>
        Promise.all([other.forget?.("a", found - earlierMs), other.forget?.("b", listed - earlierMs)]);
      same(await forgetBoth(1), [false, false], "with earlier times");
      same([await stateOf(queue, "a"), await isTaken(queue, "a")], ["done", true], "the job and its id");
      same(await forgetBoth(0), [true, true], "with their own times");
    },
  },
  {
    name: "commit: an ack can count its job as a cancelled member",
    needs: ["full"],
    async run({ queue }) {
      await put(queue, ...group(queue, "g", 1), ...group(queue, "h", 1, { onCancelled: "continue" }));
      await settle(queue, await take(queue), { ...KEEP, member: "cancelled" });
      const counts = { size: 1, done: 0, dead: 0, cancelled: 1, expired: 0 };
      same([await outcomeOf(queue, "g"), await outcomeOf(queue, "h")], ["gone", counts], "the outcomes");
    },
  },
];
