import type { Delivery, QueueRules } from "../../../src/broker.ts";
import { same, that } from "../assert.ts";
import type { CaseContext, ConformanceCase, OpenOptions, QueuePair } from "../run_cases.ts";
import { ACK, claim, DEAD, ids, job, put, RELEASE, RETRY, settle, take, takeOne } from "../steps.ts";

/** Rules under which the jobs of a key run one at a time. */
const ONE_AT_A_TIME: Readonly<Record<string, QueueRules>> = {
  running: { running: 1 },
  "perKey.running": { perKey: { running: 1 } },
  "perKey.ordered": { perKey: { ordered: true } },
};

/** Enqueues the jobs a, b and c with one key. Then claims a and cancels it. */
async function cancelFirst(
  { open }: CaseContext,
  options: OpenOptions,
): Promise<QueuePair & { a: Delivery }> {
  const { queue, other } = await open(options);
  await put(queue, ...["a", "b", "c"].map((id) => job(id, { key: "key", dedupe: true })));
  const a = await takeOne(queue);
  same(await other.cancel!("a"), "held", "its state");
  return { queue, other, a };
}

function casesUnder(rule: string, rules: QueueRules): ConformanceCase[] {
  return [
    {
      name: `cancel: a held job counts for \`${rule}\` until any verdict, but not a save`,
      needs: ["full"],
      async run(context) {
        for (const verdict of [ACK, RELEASE, RETRY, DEAD]) {
          const { queue, other, a } = await cancelFirst(context, { rules });
          await queue.settle([{ delivery: a, verdict: { kind: "save", saved: "1" } }]);
          same([...(await queue.renew([a.leaseId]))], [{ cancelled: ["a"] }], "the renewal");
          same(ids(await take(other)), [], "before the verdict");
          for (const next of [["b"], []]) {
            same(await settle(queue, [a], verdict), ["done"], `the result of ${verdict.kind}`);
            same(ids(await take(other)), next, `after ${verdict.kind}, which counts once`);
          }
        }
      },
    },
    {
      name: `cancel: a held job counts for \`${rule}\` until its lease ends`,
      needs: ["full", "fenced", "abandon"],
      async run(context) {
        const { queue, other, a } = await cancelFirst(context, { rules });
        const { deliveries, nextDueMs = 0 } = await claim(other, 1);
        same(ids(deliveries), [], "during the lease");
        that(nextDueMs > 0, "the claim does not say when the lease ends");
        await queue.abandon!([a.leaseId]);
        same(ids(await take(other)), ["b"], "after it was abandoned");
        await settle(queue, [a], ACK);
        same(ids(await take(other)), [], "after a late verdict");

        const short = await cancelFirst(context, { rules, leaseMs: context.shortMs });
        await context.passShort();
        same(ids(await take(short.other)), ["b"], "after it expired");
      },
    },
  ];
}

/** The handler of a cancelled job may still run, so the next job has to wait for it. */
export const cancelCases: readonly ConformanceCase[] = [
  ...Object.entries(ONE_AT_A_TIME).flatMap(([rule, rules]) => casesUnder(rule, rules)),
  {
    name: "cancel: a held job that keeps its turn is gone for lookups and for its id",
    needs: ["full"],
    async run(context) {
      const { queue, other, a } = await cancelFirst(context, { rules: { perKey: { ordered: true } } });
      same([await other.find!("a"), await other.cancel!("a")], [undefined, undefined], "find and cancel");
      same([ids(await other.peek!("held", 9)), (await other.sizes!()).held], [[], 0], "the held jobs");
      same(ids(await take(queue, 1, a.leaseId)), [], "a copy of its claim");
      const again = job("a", { dedupe: true });
      same((await put(other, again))[0]?.duplicate, false, "a new job with its id");
      await settle(queue, [a], ACK);
      same((await other.find!("a"))?.state, "ready", "the new job after the old one's ack");
      same((await put(other, again))[0]?.duplicate, true, "the new job's id");
    },
  },
];
