/**
 * A job that is done is never shown in place of a newer job with its id.
 *
 * @module
 */
import type { BrokerQueue, NewJob, Verdict } from "../../../src/broker.ts";
import { same } from "../assert.ts";
import { group } from "../group_steps.ts";
import { type CaseContext, type ConformanceCase, LONG_MS } from "../run_cases.ts";
import { stateOf, waitFor } from "../signal_steps.ts";
import { ACK, DEAD, ids, job, put, settle, take } from "../steps.ts";

const KEEP = { kind: "ack", keep: { forMs: LONG_MS, most: 99, result: "1" } } as const satisfies Verdict;

function chosen(id: string, more: Partial<NewJob> = {}): NewJob {
  return job(id, { dedupe: true, ...more });
}

/** Returns a queue in which these jobs are done and kept, and their ids are free. */
async function withKept({ open }: CaseContext, ...kept: readonly string[]): Promise<BrokerQueue> {
  const { queue } = await open({ dedupeWindowMs: 0 });
  for (const id of kept) {
    await put(queue, chosen(id));
    await settle(queue, await take(queue), KEEP);
    same(await stateOf(queue, id), "done", "the older job");
  }
  return queue;
}

async function isUnknown(queue: BrokerQueue, id: string): Promise<void> {
  same(await queue.find!(id), undefined, `finding "${id}"`);
  same(await queue.cancel?.(id), undefined, `cancelling "${id}"`);
  same(await queue.runNow?.(id), undefined, `running "${id}" now`);
  same((await queue.signal?.(id, "x", "1")) ?? "unknown", "unknown", `a signal for "${id}"`);
}

export const reusedIdCases: readonly ConformanceCase[] = [
  {
    name: "reused id: it is unknown after the newer job was cancelled",
    needs: ["full"],
    async run(context) {
      const queue = await withKept(context, "was-held", "was-delayed", "was-ready");
      await put(queue, chosen("was-held"));
      await take(queue);
      await put(queue, chosen("was-delayed", { delayMs: LONG_MS }), chosen("was-ready"));
      for (const state of ["held", "delayed", "ready"]) {
        same(await queue.cancel!(`was-${state}`), state, "the state of the newer job");
        await isUnknown(queue, `was-${state}`);
      }
    },
  },
  {
    name: "reused id: it is unknown after the newer job was cleared, or not kept",
    needs: ["full"],
    async run(context) {
      const queue = await withKept(context, "acked", "dead", "cleared", "other");
      await put(queue, chosen("acked"));
      await settle(queue, await take(queue), ACK);
      await put(queue, chosen("dead"));
      await settle(queue, await take(queue), DEAD);
      await put(queue, chosen("cleared"));
      same(await queue.clear!(["ready", "dead"]), 2, "how many newer jobs were cleared");
      for (const id of ["acked", "dead", "cleared"]) await isUnknown(queue, id);
      same(ids(await queue.peek!("done", 9)), ["other"], "the kept jobs");
      same(await queue.clear!(["done"]), 1, "their number");
    },
  },
  {
    name: "reused id: a duplicate, or a repeat of the job's own enqueue, leaves the kept job",
    needs: ["full"],
    async run({ queue }) {
      await queue.enqueue("first", [chosen("a")]);
      await settle(queue, await take(queue), KEEP);
      await queue.enqueue("first", [chosen("a")]);
      same(await put(queue, chosen("a")), [{ id: "a", duplicate: true }], "another enqueue");
      same((await queue.find!("a"))?.result, "1", "the result");
    },
  },
  {
    name: "reused id: the newer job may be a follow-up",
    needs: ["full"],
    async run(context) {
      const queue = await withKept(context, "a");
      await put(queue, "first");
      const enqueue = [{ queue: queue.name, job: chosen("a"), dedupeWindowMs: 100 }];
      await settle(queue, await take(queue), { kind: "ack", enqueue });
      same(await settle(queue, await take(queue), ACK), ["done"], "the ack of the newer job");
      await isUnknown(queue, "a");
    },
  },
  {
    name: "reused id: the newer job may come from another queue",
    needs: ["full", "moveOut"],
    async run(context) {
      const queue = await withKept(context, "a");
      await put(context.queue, chosen("a"));
      same(await queue.moveIn!((await context.queue.moveOut!(1))!), 1, "how many arrived");
      await settle(queue, await take(queue), ACK);
      await isUnknown(queue, "a");
    },
  },
  {
    name: "reused id: the newer job may still wait for its group",
    needs: ["full"],
    async run(context) {
      const queue = await withKept(context, "after-g", "after-h");
      const shape = { target: queue.name, pending: { dedupe: true } };
      await put(queue, ...group(queue, "g", 1, shape));
      await put(context.queue, ...group(context.queue, "h", 1, shape));
      same(await queue.cancel!("after-g"), "delayed", "the state of the pending job");
      await isUnknown(queue, "after-g");
      same(await context.queue.cancel!("h1"), "ready", "the state of a member in another queue");
      await isUnknown(queue, "after-h");
    },
  },
  {
    name: "reused id: an older job that had signals no longer counts as ended",
    needs: ["full"],
    async run(context) {
      const queue = await withKept(context);
      await put(queue, chosen("a"));
      await settle(queue, await take(queue), waitFor(["x"]));
      await queue.signal!("a", "x", "1");
      await settle(queue, await take(queue), ACK);
      same(await queue.signal!("a", "x", "1"), "ended", "the older job");
      await context.passShort();
      await put(queue, chosen("a"));
      await settle(queue, await take(queue), ACK);
      await isUnknown(queue, "a");
    },
  },
  {
    name: "reused id: a unique job is not kept if the next one waits already",
    needs: ["full"],
    async run({ queue }) {
      for (const [id, verdict] of Object.entries({ kept: KEEP, acked: ACK })) {
        await put(queue, chosen(id, { unique: "untilStarted" }));
        await queue.signal?.(id, "x", "1");
        const older = await take(queue);
        await put(queue, chosen(id, { unique: "latest" }));
        await settle(queue, older, verdict);
        same(await queue.cancel!(id), "ready", "the state of the newer job");
        await isUnknown(queue, id);
      }
      await put(queue, chosen("alone", { unique: "latest" }));
      await settle(queue, await take(queue), KEEP);
      same(await stateOf(queue, "alone"), "done", "a job without a next one");
    },
  },
];
