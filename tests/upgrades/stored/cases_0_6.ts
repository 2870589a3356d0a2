/**
 * The states that 0.6.0 is the first release to store.
 *
 * @module
 */
import { same } from "../../../adapters/conformance/assert.ts";
import { ACK, ids, settle, take } from "../../../adapters/conformance/steps.ts";
import type { BulkPage, FailedJob } from "../../../src/mod.ts";
import { CaseQueue, claimOne, DAY_MS } from "./case_queue.ts";
import type { StoredCase } from "./cases.ts";
import { runCase } from "./run_case.ts";
import { asleep, decline, order } from "./run_cases.ts";

const RATE = { jobs: 1, perMs: DAY_MS };
const LOOK_ALIKES = [".a", ":a", "_a", "-a"];

const beside = ({ version, definition }: CaseQueue, suffix: string) =>
  new CaseQueue(version, definition.name + suffix);

/** Returns a value whose JSON doubles with each level. */
function doubled(levels: number): unknown {
  return levels === 0 ? "leaf" : Array(2).fill(doubled(levels - 1));
}

export const CASES_0_6: Readonly<Record<string, StoredCase>> = {
  "key-limits": {
    needs: ["limitKey"],
    async store(queue) {
      for (const id of ["a1", "a2"]) await queue.enqueue(id, { id, key: "a" });
      await queue.producer.limitKey(queue.definition, "a", { rate: { jobs: 1, per: DAY_MS } });
      await queue.producer.limitKey(queue.definition, "b", { running: 1 });
      const port = await queue.open();
      await settle(port, await claimOne(port), ACK);
      for (const id of ["b1", "b2"]) await queue.enqueue(id, { id, key: "b" });
    },
    async check(queue) {
      const [a, b] = await queue.producer.limitedKeys(queue.definition);
      same([a?.rate, b?.running], [RATE, 1], "the limits");
      const port = await queue.open();
      same(ids([...(await take(port)), ...(await take(port))]), ["b1"], "under the limits");
      for (const key of ["a", "b"]) await queue.producer.limitKey(queue.definition, key, undefined);
      same((await queue.run(2)).map(({ id }) => id).sort(), ["a2", "b2"], "without the limits");
    },
  },
  "look-alikes": {
    async store(queue) {
      for (const suffix of LOOK_ALIKES) await beside(queue, suffix).enqueue(suffix);
    },
    async check(queue) {
      for (const suffix of LOOK_ALIKES) {
        const bodies = (await beside(queue, suffix).run(1)).map(({ body }) => body);
        same(bodies, [suffix], "the jobs");
      }
    },
  },
  // The cancel has held the key, and has left its cursor.
  "cancel-interrupted": {
    needs: ["keys"],
    async store(queue) {
      for (const key of ["gone", "stays"]) await queue.enqueue(key, { key });
      const onProgress = (page: BulkPage) => {
        throw page;
      };
      return queue.producer
        .bulk("cancel", { queue: queue.definition, key: "gone" }, { onProgress })
        .catch((page: BulkPage) => page.cursor);
    },
    async check(queue, cursor) {
      const keys = (await queue.run(1)).map(({ key }) => key);
      same(keys, ["stays"], "the jobs that started");
      const filter = { queue: queue.definition, key: "gone" };
      const result = await queue.producer.bulk("cancel", filter, { cursor: String(cursor) });
      same(result, { changed: 1, refused: [] }, "the rest of the cancel");
      await queue.enqueue("back", { key: "gone" });
      same((await queue.run(1))[0]?.body, "back", "the job after the cancel");
    },
  },
  "alert-body": {
    needs: ["otherQueues", "commit"],
    async store(queue) {
      await queue.enqueue({ order: 7 });
      await queue.run(1, decline, { maxAttempts: 1, onFailure: beside(queue, "-alerts").definition });
    },
    async check(queue) {
      const bodies = (await beside(queue, "-alerts").run(1)).map(({ body }) => (body as FailedJob).body);
      same(bodies, [{ order: 7 }], "the failed job's body");
    },
  },
  // The child reports to a queue whose name has a dot and a colon.
  "run.dotted:parent": runCase({
    workflow: (run, side) => run.invoke("book", side.children, null),
    child: (run, side) => side.step(run, "seat", side.flaky),
    async begin(side) {
      await side.start("waiting");
      await side.drainUntil(() => side.attempts.length > 0);
    },
    async finish(side) {
      const { jobs } = await side.jobs.peek(side.children, { state: "delayed" });
      await side.jobs.runNow(side.children, jobs[0]!.id);
      await side.returns("seat");
    },
    ran: ["seat A-0-0", "seat#2 A-0-0"],
  }),
  "run-now": runCase({
    async workflow(run, side) {
      const now = Number(run.now());
      const saved = await run.step("time", () => now, { hidden: true });
      await order(run, side);
      return now === saved;
    },
    begin: asleep,
    finish: (side) => side.returns(true, "runNow"),
    ran: ["charge A-0-0", "ship A-0-1"],
  }),
  "run-shared-parts": runCase({
    async workflow(run, side) {
      let part = await run.step("read", () => (side.isRelease ? doubled(30) : decline()), { hidden: true });
      await order(run, side);
      let levels = 0;
      for (; Array.isArray(part); levels++) part = part[levels % 2];
      return [levels, part];
    },
    begin: asleep,
    finish: (side) => side.returns([30, "leaf"], "runNow"),
    ran: ["charge A-0-0", "ship A-0-1"],
  }),
};
