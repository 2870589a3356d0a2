import { type BrokerQueue, MAX_PUBLISHED_LENGTH, type Settlement } from "../../../src/broker.ts";
import { same } from "../assert.ts";
import type { CaseContext, ConformanceCase } from "../run_cases.ts";
import { ACK, DEAD, job, put, RETRY, settle, take, takeOne } from "../steps.ts";

const KEEP = { kind: "ack", keep: { forMs: 60_000, most: 10, result: "1" } } as const;

/** Watches the job `a` through the second connection, makes a change, and waits for its report. */
async function expectReport(
  { until }: CaseContext,
  other: BrokerQueue,
  endsOnly: boolean,
  what: string,
  change: () => Promise<unknown>,
): Promise<void> {
  let isReported = false;
  const watch = await other.watchJob!("a", { endsOnly, forMs: 60_000, onChange: () => (isReported = true) });
  isReported = false;
  await change();
  await until(() => isReported, `the watch reports ${what}`);
  await watch.close();
  await watch.close();
}

function reportsCase(what: string, verdict: Settlement["verdict"], endsOnly: boolean): ConformanceCase {
  return {
    name: `watchJob: reports ${what}`,
    needs: verdict.isAppended ? ["full", "watchJob", "append"] : ["full", "watchJob"],
    async run(context) {
      const { queue, other } = context;
      await put(queue, job("a", { dedupe: true }));
      const delivery = await takeOne(queue);
      await expectReport(context, other, endsOnly, what, () => queue.settle([{ delivery, verdict }]));
    },
  };
}

/** Watches a job, and collects the published texts and the number of reports. */
async function listen(queue: BrokerQueue, id: string) {
  const heard = { texts: [] as string[], changes: 0 };
  const watch = await queue.watchJob!(id, {
    endsOnly: false,
    forMs: 60_000,
    onChange: () => (heard.changes += 1),
    onPublish: (text) => heard.texts.push(text),
  });
  return Object.assign(heard, { close: () => watch.close() });
}

export const jobWatchCases: readonly ConformanceCase[] = [
  reportsCase("an ack", ACK, true),
  reportsCase("an ack that keeps its job", KEEP, true),
  reportsCase("a dead letter", DEAD, true),
  reportsCase("a retry", RETRY, false),
  reportsCase("a save", { kind: "save", saved: "1" }, false),
  reportsCase("an append", { kind: "save", saved: "1", isAppended: true }, false),
  {
    name: "watchJob: reports a cancel",
    needs: ["full", "watchJob"],
    async run(context) {
      const { queue, other } = context;
      await put(queue, job("a", { dedupe: true }));
      await expectReport(context, other, true, "the cancel", () => queue.cancel!("a"));
    },
  },
  {
    name: "watchJob: reports the end of a job that is enqueued later, and acked with others",
    needs: ["full", "watchJob"],
    async run(context) {
      const { queue, other } = context;
      await expectReport(context, other, true, "the end", async () => {
        await put(queue, "b", job("a", { dedupe: true }), "c");
        await settle(queue, await take(queue), KEEP);
      });
    },
  },
  {
    name: "watchJob: closing one of two watches of a job leaves the other",
    needs: ["full", "watchJob"],
    async run(context) {
      const { queue, other } = context;
      await put(queue, job("a", { dedupe: true }));
      const delivery = await takeOne(queue);
      let calls = 0;
      await expectReport(context, other, false, "the save", async () => {
        const watch = await other.watchJob!("a", { endsOnly: true, forMs: 1, onChange: () => (calls += 1) });
        await watch.close();
        calls = 0;
        await context.passMs(5);
        await queue.settle([{ delivery, verdict: { kind: "save", saved: "1" } }]);
      });
      await expectReport(context, other, true, "the end", () => settle(queue, [delivery], KEEP));
      same(calls, 0, "the calls of the closed watch");
    },
  },
  {
    name: "publish: passes exact texts to all watches of the job, and to no others",
    needs: ["full", "watchJob", "publish"],
    async run({ queue, other, until }) {
      const id = "a,/%2F*?#";
      const [near, far, stranger] = [
        await listen(queue, id),
        await listen(other, id),
        await listen(other, "a"),
      ];
      const texts = [
        "",
        " a, b ",
        "ping",
        "e a",
        "cancelled a",
        '"\\n😀\u2028',
        "語".repeat(MAX_PUBLISHED_LENGTH),
      ];
      for (const text of texts) same(await queue.publish!(id, text), true, "the result of publish");
      await queue.publish!("a", "last");
      await until(
        () => near.texts.length + far.texts.length >= 2 * texts.length && stranger.texts.length > 0,
        "the texts arrive",
      );
      same([near.texts, far.texts, stranger.texts], [texts, texts, ["last"]], "the texts");
      for (const one of [near, far, stranger]) await one.close();
    },
  },
  {
    name: "publish: returns false unless a watch of the job takes texts",
    needs: ["full", "watchJob", "publish"],
    async run({ queue, other, open }) {
      same(await queue.publish!("a", "1"), false, "without a watch");
      const watches = [
        await other.watchJob!("a", { endsOnly: false, forMs: 60_000, onChange: () => {} }),
        await listen(other, "b"),
        await listen((await open()).other, "a"),
      ];
      same(await queue.publish!("a", "2"), false, "with other watches");
      for (const watch of watches) await watch.close();
    },
  },
  {
    name: "publish: a watch that takes texts gets its reports too, beside one that does not",
    needs: ["full", "watchJob", "publish"],
    async run(context) {
      const { queue, other, until } = context;
      await put(queue, job("a", { dedupe: true }));
      const delivery = await takeOne(queue);
      const heard = await listen(other, "a");
      heard.changes = 0;
      await queue.settle([{ delivery, verdict: { kind: "save", saved: "1" } }]);
      await until(() => heard.changes > 0, "the watch reports the save");
      await expectReport(context, other, true, "the end", () => {
        heard.changes = 0;
        return settle(queue, [delivery], KEEP);
      });
      await until(() => heard.changes > 0, "the watch that takes texts reports the end");
      same(heard.texts, [], "the texts");
      await heard.close();
    },
  },
];
