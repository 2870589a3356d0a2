/**
 * The states that 0.7.0 is the first release to store, on Redis and NATS. `../redis_stops.test.ts` has its
 * undo logs.
 *
 * @module
 */
import { same, that } from "../../../adapters/conformance/assert.ts";
import { take } from "../../../adapters/conformance/steps.ts";
import { fromNote } from "../../../src/worker/drain/last_drain.ts";
import { claimOne, DAY_MS } from "./case_queue.ts";
import type { StoredCase } from "./cases.ts";

const fail = () => Promise.reject(new Error("busy"));

export const CASES_0_7: Readonly<Record<string, StoredCase>> = {
  reminders: {
    async store(queue) {
      for (const id of ["kept", "moved"]) await queue.enqueue(id, { id, delay: 30 * DAY_MS });
    },
    async check(queue) {
      const { producer, definition } = queue;
      same((await producer.find(definition, "kept"))?.state, "delayed", "the state");
      that((await queue.enqueue("again", { id: "kept", delay: 1 })).duplicate, "The id is free");
      await producer.cancel(definition, "moved");
      await queue.enqueue("sooner", { id: "moved", delay: 1 });
      await producer.runNow(definition, "kept");
      same((await queue.run(2)).map(({ body }) => body).sort(), ["kept", "sooner"], "the jobs");
    },
  },
  "key-paused": {
    async store(queue) {
      await queue.producer.pauseKey(queue.definition, "a");
      for (const id of ["a1", "a2", "b1"]) await queue.enqueue(id, { key: id[0] });
      await queue.run(1);
    },
    async check(queue) {
      same((await queue.run(0)).length, 0, "the jobs during the pause");
      await queue.producer.resumeKey(queue.definition, "a");
      same((await queue.run(2)).map(({ body }) => body).sort(), ["a1", "a2"], "the jobs after it");
    },
  },
  "running-limit": {
    async store(queue) {
      const port = await queue.open({ leaseMs: DAY_MS, rules: { running: 2 } });
      for (const body of [1, 2, 3]) await queue.enqueue(body);
      await claimOne(port);
    },
    async check(queue) {
      const port = await queue.open({ leaseMs: DAY_MS });
      await claimOne(port);
      same(await take(port), [], "the jobs beyond the limit");
    },
  },
  tried: {
    async store(queue) {
      await queue.enqueue("tried", { id: "tried" });
      await queue.run(2, fail, { maxAttempts: 2, backoff: () => 20 });
      return (await queue.producer.find(queue.definition, "tried"))?.triedMs;
    },
    async check({ producer, definition }, triedMs) {
      that(Number(triedMs) > 0, "The release stored no time");
      same((await producer.find(definition, "tried"))?.triedMs, triedMs, "the time of its attempts");
    },
  },
  "last-drain": {
    async store(queue) {
      // Only the second drain finds the queue set up.
      await queue.run(0);
      await queue.run(0);
    },
    async check(queue) {
      const { drainNote } = await (await queue.open()).overview!();
      same(fromNote(drainNote)?.report?.stopped, "empty", "why the drain ended");
    },
  },
};
