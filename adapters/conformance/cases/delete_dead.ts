/**
 * Cases for `deleteDead`.
 *
 * @module
 */
import { same } from "../assert.ts";
import type { ConformanceCase } from "../run_cases.ts";
import { DEAD, job, put, settle, take } from "../steps.ts";

export const deleteDeadCases: readonly ConformanceCase[] = [
  {
    name: "deleteDead: deletes the oldest dead letter with an id, and no live job",
    needs: ["full"],
    async run({ queue }) {
      const bodies = [..."abcdefghijkl"];
      for (const body of bodies) {
        await put(queue, job("a", { body, saved: "1" }));
        await settle(queue, await take(queue), DEAD);
      }
      await put(queue, job("a", { body: "live" }));
      for (const oldest of bodies) {
        same((await queue.peek?.("dead", 1))?.[0]?.body, oldest, "the oldest dead letter");
        same(await queue.deleteDead?.("a"), true, "the result");
      }
      same(await queue.deleteDead?.("a"), false, "the result without a dead letter");
      same((await take(queue))[0]?.body, "live", "the live job");
    },
  },
  {
    name: "deleteDead: calls for different ids may be in flight together",
    needs: ["full"],
    async run({ queue }) {
      for (const id of ["a", "b", "c"]) {
        await put(queue, job(id));
        await settle(queue, await take(queue), DEAD);
      }
      const results = await Promise.all(["a", "absent", "c"].map((id) => queue.deleteDead?.(id)));
      same(results, [true, false, true], "the results");
      const left = (await queue.peek?.("dead", 3))?.map(({ id }) => id);
      same(left, ["b"], "the dead letters");
    },
  },
];
