/**
 * Cases for `findRefs` and `changeRefs`.
 *
 * @module
 */
import type { BrokerQueue, JobState } from "../../../src/broker.ts";
import { same } from "../assert.ts";
import type { ConformanceCase } from "../run_cases.ts";
import { DEAD, ids, job, LONG_MS, put, settle, take, takeOne } from "../steps.ts";

const KEPT = { dedupe: true } as const;

async function refsIn(queue: BrokerQueue, state: JobState): Promise<string[]> {
  return (await queue.peek!(state, 100)).map(({ ref }) => ref as string);
}

async function bodiesIn(queue: BrokerQueue, state: JobState): Promise<unknown[]> {
  return (await queue.peek!(state, 100)).map(({ body }) => body);
}

async function putDead(queue: BrokerQueue, id: string, body: string): Promise<void> {
  await put(queue, job(id, { body, saved: "1" }));
  await settle(queue, await take(queue), DEAD);
}

export const refCases: readonly ConformanceCase[] = [
  {
    name: "refs: a list, a search and a lookup give a job the same ref, which finds it",
    needs: ["full"],
    async run({ queue, other }) {
      await putDead(queue, "dead", "dead");
      await put(queue, job("held", KEPT));
      await takeOne(queue);
      await put(queue, job("ready", KEPT), job("delayed", { ...KEPT, delayMs: LONG_MS }));
      const states = ["delayed", "dead", "ready", "held"] as const;
      const refs: string[] = [];
      for (const state of states) {
        const [ref = ""] = await refsIn(queue, state);
        same((await other.find!(state))?.ref, ref, `the ref of a lookup of the ${state} job`);
        same((await other.peek!(state, 9, { search: state }))[0]?.ref, ref, `the ref of a search for it`);
        refs.push(ref);
      }
      const found = await other.findRefs!(refs, true);
      same(
        found.map(({ ref, state, body }) => [ref, state, body]),
        states.map((state, at) => [refs[at], state, state]),
        "the jobs of the refs",
      );
    },
  },
  {
    name: "refs: a lookup of a state finds a redriven job beside a delayed one with its id",
    needs: ["full"],
    async run({ queue }) {
      await putDead(queue, "a", "redriven");
      await put(queue, job("a", { ...KEPT, body: "delayed", delayMs: LONG_MS }));
      await queue.changeRefs!("run", await refsIn(queue, "dead"));
      same((await queue.find!("a", ["ready"]))?.body, "redriven", "the ready job");
      same((await queue.find!("a", ["delayed"]))?.body, "delayed", "the delayed job");
    },
  },
  {
    name: "refs: a text that is no ref of the queue names nothing",
    needs: ["full"],
    async run({ queue, open }) {
      const { queue: neighbour } = await open();
      await putDead(queue, "a", "own");
      await putDead(neighbour, "b", "foreign");
      const [own = ""] = await refsIn(queue, "dead");
      const texts = ["", "a", "0", "-1", "1e99", "9".repeat(40), `${own}0`, "ü %s\n|", "ready-1-\0"];
      const refs = [...texts, ...(await refsIn(neighbour, "dead"))];
      same(await queue.findRefs!(refs, false), [], "the found jobs");
      same(await queue.changeRefs!("run", refs), [], "the jobs that run");
      same(await queue.changeRefs!("delete", refs), [], "the deleted jobs");
      same(await bodiesIn(queue, "dead"), ["own"], "the dead letters");
      same(await bodiesIn(neighbour, "dead"), ["foreign"], "the other queue's dead letters");
    },
  },
  {
    name: "refs: each names one dead letter of an id, until that has run again",
    needs: ["full"],
    async run({ queue }) {
      for (const body of "abcd") await putDead(queue, "a", body);
      const [, b = "", c = "", d = ""] = await refsIn(queue, "dead");
      same(await queue.changeRefs!("delete", [b]), [b], "the deleted one");
      same(await queue.changeRefs!("run", [b, d]), [d], "the redriven one");
      await settle(queue, await take(queue), DEAD);
      await put(queue, job("a", { ...KEPT, body: "live" }));
      same(await queue.changeRefs!("delete", [b, c, d]), [c], "a repeat");
      same(await bodiesIn(queue, "dead"), ["a", "d"], "the dead letters");
      same((await put(queue, job("a", KEPT)))[0]?.duplicate, true, "an enqueue with the live job's id");
      same((await takeOne(queue)).body, "live", "the live job");
    },
  },
  {
    name: "refs: jobs run in the order of their refs, and a ready one stays as it is",
    needs: ["full"],
    async run({ queue }) {
      for (const id of "abc") await putDead(queue, id, id);
      await put(queue, job("first", KEPT), job("late", { ...KEPT, delayMs: LONG_MS }));
      const [a = "", b = "", c = ""] = await refsIn(queue, "dead");
      const [ready, delayed] = [await refsIn(queue, "ready"), await refsIn(queue, "delayed")];
      same(await queue.changeRefs!("run", [c, ...ready, a, b]), [c, a, b], "the redriven jobs");
      same(await queue.changeRefs!("run", delayed), delayed, "the delayed job");
      same(await queue.changeRefs!("run", delayed), [], "a repeat");
      same(ids(await take(queue)), ["first", "c", "a", "b", "late"], "the claim");
    },
  },
  {
    name: "refs: a job's ref is stale once it has started, or has been retried",
    needs: ["full"],
    async run({ queue }) {
      await put(queue, job("a", KEPT));
      const stale = await refsIn(queue, "ready");
      for (let attempt = 1; attempt <= 2; attempt += 1) {
        const delivery = await takeOne(queue);
        same(await queue.changeRefs!("delete", stale), [], `a delete during attempt ${attempt}`);
        stale.push(...(await refsIn(queue, "held")));
        await settle(queue, [delivery], { kind: "retry", delayMs: LONG_MS });
        same(await queue.findRefs!(stale, false), [], `a lookup after attempt ${attempt}`);
        same(await queue.changeRefs!("delete", stale), [], `a delete after attempt ${attempt}`);
        stale.push(...(await refsIn(queue, "delayed")));
        await queue.runNow!("a");
      }
      same((await queue.find!("a"))?.state, "ready", "the job");
    },
  },
  {
    name: "refs: a ref does not name the next job that gets its id",
    needs: ["full"],
    async run({ queue, passMs }) {
      const stale: string[] = [];
      for (let round = 0; round < 5; round += 1) {
        same((await put(queue, job("a", KEPT)))[0]?.duplicate, false, "an enqueue after the delete");
        const refs = await refsIn(queue, "ready");
        same(await queue.findRefs!(stale, false), [], "the jobs of the earlier refs");
        same(await queue.changeRefs!("delete", refs), refs, "the deleted job");
        stale.push(...refs);
        await passMs(2);
      }
    },
  },
  {
    name: "refs: a delete takes a held job or its delayed successor, and spares the other",
    needs: ["full"],
    async run({ queue, other }) {
      for (const [taken, spared] of [
        ["delayed", "held"],
        ["held", "delayed"],
      ] as const) {
        await put(queue, job("a", { ...KEPT, unique: "latest" }));
        const delivery = await takeOne(queue);
        await put(queue, job("a", { ...KEPT, unique: "latest", delayMs: LONG_MS }));
        const refs = await refsIn(other, taken);
        same(await other.changeRefs!("delete", refs), refs, `the ${taken} job`);
        same(await other.changeRefs!("delete", refs), [], "a repeat");
        same(await refsIn(other, taken), [], `the ${taken} jobs`);
        same((await other.find!("a"))?.state, spared, "the job that is left");
        await settle(queue, [delivery], { kind: "ack" });
      }
    },
  },
  {
    name: "refs: one call deletes the jobs of an ordered key, from last to first",
    needs: ["full"],
    async run({ open }) {
      const { queue } = await open({ rules: { perKey: { ordered: true } } });
      await put(queue, ...[..."abcde"].map((id) => job(id, { ...KEPT, key: "acme" })));
      const listed = [...(await queue.peek!("ready", 9))].sort((a, b) => (a.id < b.id ? 1 : -1));
      const refs = listed.slice(1).map(({ ref }) => ref as string);
      same(await queue.changeRefs!("delete", refs), refs, "the deleted jobs");
      same(ids(await take(queue)), ["e"], "the claim");
    },
  },
  {
    name: "refs: of two simultaneous calls, only one changes a job",
    needs: ["full"],
    async run({ queue, other }) {
      for (const [first, second] of [
        ["delete", "delete"],
        ["delete", "run"],
        ["run", "run"],
      ] as const) {
        await putDead(queue, "dead", "dead");
        await put(queue, job(`delayed-${first}-${second}`, { ...KEPT, delayMs: LONG_MS }));
        const refs = [...(await refsIn(queue, "dead")), ...(await refsIn(queue, "delayed"))];
        const [mine, theirs] = await Promise.all([
          queue.changeRefs!(first, refs),
          other.changeRefs!(second, refs),
        ]);
        same([...mine, ...theirs].sort(), refs.toSorted(), `the jobs of a ${first} and a ${second}`);
        const running = (first === "run" ? mine.length : 0) + (second === "run" ? theirs.length : 0);
        const deliveries = await take(queue);
        same(deliveries.length, running, "the ready jobs");
        await settle(queue, deliveries, { kind: "ack" });
      }
    },
  },
  {
    name: "runNow: of two simultaneous calls, only one reports a delayed job",
    needs: ["full"],
    async run({ queue, other }) {
      await put(queue, job("a", { ...KEPT, delayMs: LONG_MS }));
      const states = await Promise.all([queue.runNow!("a"), other.runNow!("a")]);
      same(states.sort(), ["delayed", "ready"], "the states that it was in");
    },
  },
];
