import type { BrokerQueue, Delivery, JobState, PeekedJob, Verdict } from "../../../src/broker.ts";
import { same, that } from "../assert.ts";
import type { ConformanceCase } from "../run_cases.ts";
import { ACK, bytes, DEAD, ids, job, put, RELEASE, RETRY, settle, take } from "../steps.ts";
import { stopwatch } from "../stopwatch.ts";

const DAY_MS = 86_400_000;

function saved(text: string): { kind: "save"; saved: string } {
  return { kind: "save", saved: text };
}

/** Saves a text with a delivered job, and returns the result. */
async function save(queue: BrokerQueue, delivery: Delivery, text: string): Promise<string | undefined> {
  return (await queue.settle([{ delivery, verdict: saved(text) }]))[0];
}

async function stateOf(queue: BrokerQueue, id: string): Promise<JobState | undefined> {
  return (await queue.find!(id))?.state;
}

function keeping(keep: { forMs?: number; most?: number; result?: string } = {}): Verdict {
  return { kind: "ack", keep: { forMs: DAY_MS, most: 100, ...keep } };
}

/** An ack that adds jobs to a queue. */
function following(queue: string, ...names: string[]): Verdict {
  return { kind: "ack", enqueue: names.map((id) => ({ queue, job: job(id), dedupeWindowMs: 0 })) };
}

/** Single jobs: save, find, cancel, run now, keep when done, follow up. */
export const jobCases: readonly ConformanceCase[] = [
  {
    name: "save: the text stays with the job until it is done",
    needs: ["full"],
    async run({ queue, other, broker }) {
      await put(queue, job("a", { saved: "0" }), "b");
      const [a, b] = (await take(queue, 2)) as [Delivery, Delivery];
      same([a.saved, b.saved], ["0", undefined], "at first");
      same(await save(queue, a, '{"steps":["é\t\n|"]}'), "done", "the result");
      await settle(broker.capabilities.has("fenced") ? other : queue, [a], RELEASE);
      const [again] = (await take(queue, 1)) as [Delivery];
      same([again.id, again.saved, again.body], ["a", '{"steps":["é\t\n|"]}', "a"], "after a release");
      await settle(queue, [again], { ...RETRY, saved: "2" } as Verdict);
      const [third] = (await take(queue, 1)) as [Delivery];
      same([third.saved, third.attempt], ["2", 2], "after a retry that saves");
      await settle(queue, [third], RETRY);
      const [fourth] = (await take(queue, 1)) as [Delivery];
      same(fourth.saved, "2", "after a retry that saves nothing");
    },
  },
  {
    name: "save: it counts when the lease runs out, and is lost after that",
    needs: ["full"],
    async run({ open, passShort, shortMs }) {
      const { queue } = await open({ leaseMs: shortMs });
      await put(queue, "a");
      const isLate = stopwatch(shortMs);
      const [first] = (await take(queue, 1)) as [Delivery];
      await save(queue, first, "1");
      if (isLate()) return;
      await passShort();
      const [second] = (await take(queue, 1)) as [Delivery];
      same([second.saved, second.suspect], ["1", true], "the next delivery");
      same(await save(queue, first, "late"), "lost", "a save under the old lease");
      await settle(queue, [second], RELEASE);
      same((await take(queue, 1))[0]?.saved, "1", "what is saved");
    },
  },
  {
    name: "save: a repeated claim returns what was saved since",
    needs: ["full"],
    async run({ queue }) {
      await put(queue, "a");
      const [a] = (await take(queue, 1, "lease")) as [Delivery];
      await save(queue, a, "1");
      same((await take(queue, 1, "lease"))[0]?.saved, "1", "what is saved");
    },
  },
  {
    name: "save: a late copy of an older save does not replace a newer one",
    needs: ["full"],
    async run({ queue }) {
      await put(queue, job("a", { saved: "0" }));
      const [a] = (await take(queue, 1)) as [Delivery];
      await save(queue, a, '{"version":1000002,"progress":"a"}');
      same(await save(queue, a, '{"version":1000001,"progress":"b"}'), "done", "the copy's result");
      await settle(queue, [a], RELEASE);
      const [again] = (await take(queue, 1)) as [Delivery];
      same(again.saved, '{"version":1000002,"progress":"a"}', "what is saved");
      await settle(queue, [again], { ...RETRY, saved: "1" } as Verdict);
      same((await take(queue, 1))[0]?.saved, "1", "a verdict replaces any text");
    },
  },
  {
    name: "save: dead letters keep the text, also when they run again",
    needs: ["full"],
    async run({ queue }) {
      await put(queue, "a");
      const [a] = (await take(queue, 1)) as [Delivery];
      await settle(queue, [a], { ...DEAD, saved: "1" } as Verdict);
      same((await queue.peek!("dead", 1))[0]?.saved, "1", "the dead letter's");
      await queue.redrive!({ limit: 1 });
      same((await take(queue, 1))[0]?.saved, "1", "the next delivery's");
    },
  },
  {
    name: "retry: a free one does not count as an attempt",
    needs: ["full"],
    async run({ queue }) {
      await put(queue, "a");
      await settle(queue, await take(queue, 1), { kind: "retry", delayMs: 0, isFree: true });
      same((await take(queue, 1))[0]?.attempt, 1, "the attempt");
    },
  },
  {
    name: "find: a job in each state",
    needs: ["full"],
    async run({ queue, other }) {
      await put(queue, "dead", "held", "ready", job("delayed", { delayMs: DAY_MS, saved: "1" }));
      const [dead] = (await take(queue, 2)) as [Delivery];
      await settle(queue, [dead], DEAD);
      const found = await Promise.all(
        ["dead", "held", "ready", "delayed", "unknown"].map((id) => other.find!(id)),
      );
      same(
        found.map((one) => one && [one.id, one.state, one.attempts, one.body, one.error]),
        [
          ["dead", "dead", 1, "dead", "it cannot be done"],
          ["held", "held", 1, "held", undefined],
          ["ready", "ready", 0, "ready", undefined],
          ["delayed", "delayed", 0, "delayed", undefined],
          undefined,
        ],
        "what was found",
      );
      const delayed = found[3] as PeekedJob;
      same(delayed.saved, "1", "the saved text");
      that((delayed.dueAt ?? 0) > delayed.enqueuedAt, "a delayed job has a due time");
      same(await other.find!("ready", ["held", "dead"]), undefined, "the ready job in other states");
    },
  },
  {
    name: "find: among thousands, and after jobs have moved",
    needs: ["full"],
    async run({ queue }) {
      const many = Array.from({ length: 900 }, (_, i) =>
        job(`j${i}`, { priority: i % 3 ? "normal" : "low" }),
      );
      for (let i = 0; i < 5; i += 1)
        await put(queue, ...many.map((one) => ({ ...one, id: `${one.id}-${i}` })));
      await settle(queue, await take(queue, 20), RELEASE);
      for (const id of ["j0-0", "j1-0", "j450-2", "j899-4"]) {
        same(await stateOf(queue, id), "ready", id);
      }
      same(await stateOf(queue, "j900-4"), undefined, "an unknown job");
    },
  },
  {
    name: "cancel: a job that waits never runs",
    needs: ["full"],
    async run({ queue, other }) {
      await put(queue, "dead", "returned");
      const [dead, returned] = (await take(queue, 2)) as [Delivery, Delivery];
      await settle(queue, [dead], DEAD);
      await settle(queue, [returned], RELEASE);
      await put(
        queue,
        "ready",
        "stays",
        job("low", { priority: "low" }),
        job("delayed", { delayMs: DAY_MS }),
      );
      const states: (JobState | undefined)[] = [];
      for (const id of ["dead", "returned", "ready", "low", "delayed", "unknown"])
        states.push(await other.cancel!(id));
      same(states, ["dead", "ready", "ready", "ready", "delayed", undefined], "their states");
      same(await other.cancel!("ready"), undefined, "a second time");
      same(ids(await take(queue)), ["stays"], "what is left");
      same(await queue.redrive!({ limit: 9 }), 0, "dead letters left");
    },
  },
  {
    name: "cancel: it frees the job's id",
    needs: ["full"],
    async run({ queue }) {
      await put(queue, job("a", { dedupe: true }));
      await queue.cancel!("a");
      same((await put(queue, job("a", { dedupe: true })))[0]?.duplicate, false, "the id is taken");
    },
  },
  {
    name: "cancel: renewals report a held job, and its verdict has no effect",
    needs: ["full"],
    async run({ queue, other }) {
      await put(queue, "a", "b", "c");
      const [a, b] = (await take(queue, 2)) as [Delivery, Delivery];
      const [c] = (await take(queue, 1)) as [Delivery];
      same(await other.cancel!("a"), "held", "its state");
      same(await other.cancel!("c"), "held", "the state of a job alone in its lease");
      same(
        [...(await queue.renew([a.leaseId, c.leaseId]))],
        [{ cancelled: ["a"] }, { cancelled: ["c"] }],
        "the renewals",
      );
      same(await settle(queue, [a, b, c], RETRY), ["done", "done", "done"], "the verdicts' results");
      same(ids(await take(queue)), ["b"], "what runs again");
    },
  },
  {
    name: "cancel: the job does not come back when its lease runs out",
    needs: ["full"],
    async run({ open, passShort, shortMs }) {
      const { queue, other } = await open({ leaseMs: shortMs });
      await put(queue, "a", "b");
      await take(queue, 2);
      await other.cancel!("a");
      await passShort();
      same(ids(await take(queue)), ["b"], "what comes back");
    },
  },
  {
    name: "cancel: watchers are notified about a held job",
    needs: ["full", "wake"],
    async run({ queue, other, until }) {
      await put(queue, "a", "b");
      await take(queue, 1);
      const cancelled: string[] = [];
      const watch = await queue.watch!(
        () => {},
        () => {},
        (id) => cancelled.push(id),
      );
      await other.cancel!("a");
      await until(() => cancelled.length > 0, "the news of the cancelled job");
      same(cancelled[0], "a", "its id");
      await watch.close();
    },
  },
  {
    name: "runNow: a delayed job and a dead letter",
    needs: ["full"],
    async run({ queue, other }) {
      await put(queue, "dead", "ready", job("delayed", { delayMs: DAY_MS }));
      await settle(queue, await take(queue, 1), DEAD);
      const states: (JobState | undefined)[] = [];
      for (const id of ["delayed", "dead", "ready", "unknown"]) states.push(await other.runNow!(id));
      same(states, ["delayed", "dead", "ready", undefined], "their states");
      const deliveries = await take(queue);
      same(ids(deliveries), ["ready", "delayed", "dead"], "what runs");
      same(deliveries[2]?.attempt, 1, "the attempt of the dead letter");
    },
  },
  {
    name: "keepDone: a finished job can be found, with its result",
    needs: ["full"],
    async run({ queue, other }) {
      await put(queue, job("a", { headers: { trace: "1" } }), "b");
      const [a, b] = (await take(queue, 2)) as [Delivery, Delivery];
      await save(queue, a, '"half"');
      await queue.settle([
        { delivery: a, verdict: { ...keeping({ result: '{"é":"\\n|"}' }), saved: '"all"' } as Verdict },
        { delivery: b, verdict: ACK },
      ]);
      const {
        state,
        result,
        attempts,
        headers,
        body,
        saved: kept,
        doneAt,
        enqueuedAt,
      } = (await other.find!("a")) as PeekedJob;
      same(
        [state, result, attempts, headers, body],
        ["done", '{"é":"\\n|"}', 1, { trace: "1" }, "a"],
        "the job",
      );
      same(kept, '"all"', "its saved text");
      that((doneAt ?? 0) >= enqueuedAt, `it was done at ${doneAt}, and enqueued at ${enqueuedAt}`);
      same(await other.find!("b"), undefined, "a job that was not kept");
      same(await other.cancel?.("a"), "done", "cancelling it");
      same(await stateOf(other, "a"), "done", "its state after that");
    },
  },
  {
    name: "keepDone: a later job with the same id is found first, until it is done",
    needs: ["full"],
    async run({ open }) {
      const { queue } = await open({ dedupeWindowMs: 0 });
      const states: (JobState | undefined)[] = [];
      for (const verdict of [keeping(), DEAD, keeping()]) {
        await put(queue, job("a", { dedupe: true }));
        states.push(await stateOf(queue, "a"));
        const held = await take(queue, 1);
        states.push(await stateOf(queue, "a"));
        await settle(queue, held, verdict);
        states.push(await stateOf(queue, "a"));
      }
      const expected: JobState[] = [
        "ready",
        "held",
        "done",
        "ready",
        "held",
        "dead",
        "ready",
        "held",
        "dead",
      ];
      same(states, expected, "the states");
      same((await queue.find!("a", ["done"]))?.state, "done", "the last job");
    },
  },
  {
    name: "keepDone: it ends with the time and with the number of jobs",
    needs: ["full"],
    async run({ queue, passShort, shortMs }) {
      await put(queue, "a", "b", "c", "d");
      for (const delivery of await take(queue)) await settle(queue, [delivery], keeping({ most: 2 }));
      same(ids(await queue.peek!("done", 9)), ["d", "c"], "the newest first");
      same(await queue.clear!(["done"]), 2, "how many were cleared");
      same(await stateOf(queue, "d"), undefined, "a cleared job");
      await put(queue, "e");
      const isLate = stopwatch(shortMs);
      await settle(queue, await take(queue), keeping({ forMs: shortMs }));
      const state = await stateOf(queue, "e");
      if (!isLate()) same(state, "done", "in time");
      await passShort();
      same(await stateOf(queue, "e"), undefined, "after its time");
      same(ids(await queue.peek!("done", 9)), [], "what is kept after its time");
    },
  },
  {
    name: "follow-ups: they exist exactly if the ack took effect",
    needs: ["full"],
    async run({ queue, other, broker, open, passShort, shortMs }) {
      await put(queue, "a");
      const [a] = (await take(queue, 1)) as [Delivery];
      await settle(queue, [a], following(queue.name, "b", "c"));
      const repeater = broker.capabilities.has("fenced") ? other : queue;
      same(await settle(repeater, [a], following(queue.name, "b", "c")), ["done"], "sent again");
      same(ids(await take(queue)), ["b", "c"], "the new jobs");
      const short = await open({ leaseMs: shortMs });
      await put(short.queue, "a");
      const late = await take(short.queue);
      await passShort();
      const isLate = stopwatch(shortMs);
      const [again] = (await take(short.queue)) as [Delivery];
      same(await settle(short.queue, late, following(short.queue.name, "b")), ["lost"], "after the lease");
      await settle(short.queue, [again], ACK);
      const left = ids(await take(short.queue));
      same(isLate() ? left.filter((id) => id !== "a") : left, [], "jobs of an ack that was lost");
    },
  },
  {
    name: "follow-ups: with their options",
    needs: ["full"],
    async run({ queue }) {
      await put(queue, "a", job("taken", { dedupe: true }));
      const [a] = (await take(queue, 1)) as [Delivery];
      const jobs = [
        job("later", { delayMs: DAY_MS, saved: "1" }),
        job("taken", { dedupe: true, body: "second" }),
        job("first", { priority: "high", headers: { trace: "1" }, body: new Uint8Array([0, 255]) }),
      ];
      const enqueue = jobs.map((one) => ({ queue: queue.name, job: one, dedupeWindowMs: DAY_MS }));
      await settle(queue, [a], { kind: "ack", enqueue });
      const deliveries = await take(queue);
      same(ids(deliveries), ["first", "taken"], "what is ready");
      const [first, taken] = deliveries as [Delivery, Delivery];
      same(first.headers, { trace: "1" }, "the headers");
      same([...bytes(first.body)], [0, 255], "the body");
      same(taken.body, "taken", "the body of the job with a taken id");
      const later = await queue.find!("later");
      same([later?.state, later?.saved], ["delayed", "1"], "the delayed job");
    },
  },
  {
    name: "follow-ups: in another queue, and its workers are woken",
    needs: ["full", "wake"],
    async run({ queue, open, until }) {
      const next = await open();
      let wakes = 0;
      const watch = await next.other.watch!(
        () => (wakes += 1),
        () => {},
      );
      await put(queue, "a");
      await settle(queue, await take(queue), following(next.queue.name, "b"));
      await until(() => wakes > 0, "the other queue's news");
      same(ids(await take(next.other)), ["b"], "the new job");
      await watch.close();
    },
  },
  {
    name: "follow-ups: the job of a group comes with its last ack",
    needs: ["full"],
    async run({ queue, other }) {
      await put(queue, "a", "b", "c");
      const deliveries = await take(queue);
      const group = { id: "group", size: 3 };
      const verdict: Verdict = {
        kind: "ack",
        enqueue: [{ queue: queue.name, job: job("then"), dedupeWindowMs: 0, group }],
      };
      for (const delivery of deliveries.slice(0, 2)) {
        await settle(queue, [delivery], verdict);
        await settle(other, [delivery], verdict);
      }
      same(ids(await take(queue)), [], "before the last ack");
      await settle(queue, deliveries.slice(2), verdict);
      same(ids(await take(queue)), ["then"], "after the last ack");
    },
  },
];
