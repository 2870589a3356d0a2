import {
  type BrokerQueue,
  type HistoryWrite,
  MAX_HISTORY_ENTRIES,
  SUMMARIZE_EVERY,
} from "../../../src/broker.ts";
import { same } from "../assert.ts";
import { type ConformanceCase, LONG_MS } from "../run_cases.ts";
import { ACK, ids, leaseId, put, take } from "../steps.ts";

async function write(queue: BrokerQueue, history: HistoryWrite): Promise<readonly string[] | undefined> {
  return (await queue.exchange!({ settle: [], renew: [], history })).history;
}

async function read(queue: BrokerQueue): Promise<readonly string[]> {
  return (await queue.overview!()).history;
}

/** History: a bounded list of texts for each queue. */
export const historyCases: readonly ConformanceCase[] = [
  {
    name: "history: entries travel with verdicts and claims, and belong to one queue",
    needs: ["full", "history", "exchange"],
    async run({ queue, other, open }) {
      await put(queue, "a", "b");
      const add = String.raw`[{"a":"\\ ' %s ~|,"}]`;
      const reply = await queue.exchange!({
        settle: (await take(queue, 1)).map((delivery) => ({ delivery, verdict: ACK })),
        renew: [],
        claim: { leaseId: leaseId(), max: 1, waitMs: 0 },
        history: { add },
      });
      same([reply.settled, ids(reply.claimed!.deliveries)], [["done"], ["b"]], "the other parts");
      await write(other, { add: "12" });
      await queue.clear?.(["ready", "delayed", "dead"]);
      same(await read(other), [add, "12"], "the entries");
      same(await read((await open()).queue), [], "another queue");
    },
  },
  {
    name: "history: an overview has the sizes, and needs no open",
    needs: ["full", "history", "exchange"],
    async run({ queue, connect, fresh }) {
      await put(queue, "a", "b", "c");
      await take(queue, 1);
      await write(queue, { add: "one" });
      const settings = { leaseMs: LONG_MS, requestTimeoutMs: 10_000, dedupeWindowMs: LONG_MS };
      const { sizes, history } = await connect().queue(queue.name, settings).overview!();
      same([sizes, history], [await queue.sizes!(), ["one"]], "the overview");
      const absent = await connect().queue(fresh("absent"), settings).overview!();
      same([absent.sizes.ready, absent.sizes.paused, absent.history], [0, false, []], "a new queue");
    },
  },
  {
    name: "history: only the first summary replaces entries, and later entries stay",
    needs: ["full", "history", "exchange"],
    async run({ queue, other }) {
      await write(queue, { replace: { ifStartsWith: "x", count: 1, by: "of nothing" }, add: "[%a. 1" });
      for (const add of ["b", "c"]) await write(queue, { add });
      const by = "s".repeat(40_000);
      await write(queue, { replace: { ifStartsWith: "[%a.", count: 2, by }, add: "d" });
      await write(other, { replace: { ifStartsWith: "[%a.", count: 3, by: "late" }, add: "e" });
      same(await read(queue), [by, "c", "d", "e"], "after two summaries");
      await write(other, { replace: { ifStartsWith: "sss", count: 4, by: "all" }, add: "f" });
      same(await read(queue), ["all", "f"], "after a summary of all entries");
    },
  },
  {
    name: "history: is returned when a summary is due, and is bounded without one",
    needs: ["full", "history", "exchange"],
    async run({ queue }) {
      const all = Array.from({ length: MAX_HISTORY_ENTRIES }, (_, index) => `e${index}`);
      for (const [index, add] of all.entries()) {
        const expected = (index + 1) % SUMMARIZE_EVERY === 0 ? all.slice(0, index + 1) : undefined;
        same(await write(queue, { add }), expected, `the reply to ${add}`);
      }
      same(await write(queue, { add: "too many" }), all, "a full history");
      await write(queue, { replace: { ifStartsWith: "e0", count: all.length, by: "all" }, add: "next" });
      same(await read(queue), ["all", "next"], "after a summary");
    },
  },
];
