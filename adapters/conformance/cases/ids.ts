import type { BrokerQueue, Delivery } from "../../../src/broker.ts";
import { same } from "../assert.ts";
import { type ConformanceCase, LONG_MS } from "../run_cases.ts";
import { ACK, DEAD, drain, ids, job, put, RELEASE, settle, take } from "../steps.ts";
import { stopwatch } from "../stopwatch.ts";

/** Whether a job with this id of the caller's own is kept out. If it is not, it is enqueued. */
async function isTaken(queue: BrokerQueue, id: string): Promise<boolean | undefined> {
  return (await put(queue, job(id, { dedupe: true })))[0]?.duplicate;
}

async function takeOne(queue: BrokerQueue): Promise<Delivery> {
  return (await take(queue, 1))[0] as Delivery;
}

/** How long an id chosen by the caller keeps other jobs out. */
export const idCases: readonly ConformanceCase[] = [
  {
    name: "ids: an id stays taken while its job waits, is delayed or runs, however long that takes",
    needs: ["full"],
    async run({ open, shortMs, passShort }) {
      const { queue, other } = await open({ dedupeWindowMs: shortMs });
      await put(queue, job("held", { dedupe: true }));
      const held = await takeOne(queue);
      await put(queue, job("ready", { dedupe: true }), job("later", { dedupe: true, delayMs: LONG_MS * 10 }));
      await passShort();
      for (const id of ["held", "ready", "later"]) same(await isTaken(other, id), true, id);
      await settle(queue, [held], { kind: "retry", delayMs: LONG_MS * 10 });
      await settle(queue, [await takeOne(queue)], RELEASE);
      await passShort();
      same(await isTaken(other, "held"), true, "the one that is to be retried");
      same(await isTaken(other, "ready"), true, "the released one");
    },
  },
  {
    name: "ids: the window begins when the job is finished",
    needs: ["full"],
    async run({ open, shortMs, passMs, passShort }) {
      const { queue, other } = await open({ dedupeWindowMs: shortMs });
      await put(queue, job("a", { dedupe: true }));
      await passShort();
      const held = await take(other);
      const isLate = stopwatch(shortMs);
      same(await settle(other, held, ACK), ["done"], "the ack");
      await passMs(shortMs * 0.5);
      const wasTaken = await isTaken(queue, "a");
      if (isLate() && !wasTaken) return;
      same(wasTaken, true, "in the middle of the window");
      await passShort();
      same(await isTaken(queue, "a"), false, "after the window");
    },
  },
  {
    name: "ids: a lease that expires does not free the id",
    needs: ["full"],
    async run({ open, shortMs, passShort }) {
      const { queue } = await open({ dedupeWindowMs: shortMs, leaseMs: shortMs });
      await put(queue, job("a", { dedupe: true }));
      const first = await takeOne(queue);
      await passShort();
      const second = await takeOne(queue);
      same(await settle(queue, [first], ACK), ["lost"], "the ack under the lease that expired");
      await passShort();
      same(await isTaken(queue, "a"), true, "after that ack");
      const third = await takeOne(queue);
      same([second.suspect, third.suspect], [true, true], "the later deliveries are suspects");
      same(await settle(queue, [third], ACK), ["done"], "the ack under the lease that is held");
      await passShort();
      same(await isTaken(queue, "a"), false, "after the window");
    },
  },
  {
    name: "ids: an ack sent again leaves the id to the next job",
    needs: ["full"],
    async run({ open, shortMs, passShort }) {
      const { queue } = await open({ dedupeWindowMs: shortMs });
      await put(queue, job("a", { dedupe: true }));
      const first = await takeOne(queue);
      await settle(queue, [first], ACK);
      await passShort();
      same(await isTaken(queue, "a"), false, "after the window");
      same(await settle(queue, [first], ACK), ["done"], "the ack sent again");
      await passShort();
      same(await isTaken(queue, "a"), true, "while the next job waits");
    },
  },
  {
    name: "ids: a dead letter's id is free after the window, and taken again once it is redriven",
    needs: ["full"],
    async run({ open, shortMs, passShort }) {
      const { queue, other } = await open({ dedupeWindowMs: shortMs });
      await put(queue, job("a", { dedupe: true }), job("b", { dedupe: true }));
      const isLate = stopwatch(shortMs);
      await settle(queue, await take(queue), DEAD);
      const wasTaken = await isTaken(other, "a");
      if (isLate() && !wasTaken) return;
      same(wasTaken, true, "within the window");
      await passShort();
      same(await isTaken(other, "a"), false, "after the window");
      same(await queue.redrive!({ limit: 10 }), 2, "how many were redriven");
      await passShort();
      same(await isTaken(other, "b"), true, "the redriven job's id");
      const [first, ...others] = await take(queue);
      same(ids([first as Delivery, ...others]), ["a", "a", "b"], "the jobs");
      await settle(queue, [first as Delivery], ACK);
      await passShort();
      same(await isTaken(other, "a"), true, "while one of two jobs of that id runs");
      await settle(queue, others, ACK);
      await passShort();
      same(await isTaken(other, "a"), false, "after both");
    },
  },
  {
    name: "ids: clearing jobs frees their ids at once, and no others",
    needs: ["full"],
    async run({ queue, other }) {
      await put(queue, job("dead", { dedupe: true }), job("held", { dedupe: true }));
      await settle(queue, [await takeOne(queue)], DEAD);
      const held = await takeOne(queue);
      await put(
        queue,
        job("ready", { dedupe: true }),
        job("later", { dedupe: true, delayMs: LONG_MS }),
        job("held"),
      );
      same(await other.clear!(["ready"]), 2, "how many ready ones went");
      for (const id of ["dead", "held", "later"]) same(await isTaken(queue, id), true, id);
      same(await isTaken(queue, "ready"), false, "ready");
      same(await other.clear!(["ready", "delayed", "dead"]), 3, "how many went then");
      same(await isTaken(queue, "held"), true, "held, still");
      for (const id of ["dead", "ready", "later"]) same(await isTaken(queue, id), false, `${id}, cleared`);
      await settle(queue, [held], ACK);
      same(await isTaken(queue, "held"), true, "held, finished just now");
    },
  },
  {
    name: "ids: a window of 0 frees an id as soon as its job is finished, and a request sent again still counts once",
    needs: ["full"],
    async run({ open, fresh }) {
      const { queue } = await open({ dedupeWindowMs: 0 });
      const request = fresh("request");
      const one = job("a", { dedupe: true });
      same([...(await queue.enqueue(request, [one]))], [{ id: "a", duplicate: false }], "the first");
      same(await isTaken(queue, "a"), true, "while it waits");
      same(ids(await drain(queue)), ["a"], "the jobs");
      same([...(await queue.enqueue(request, [one]))], [{ id: "a", duplicate: false }], "the request again");
      same(await take(queue), [], "what it added");
      same(await isTaken(queue, "a"), false, "once it is finished");
    },
  },
  {
    name: "ids: jobs whose ids the caller did not choose neither take nor free an id",
    needs: ["full"],
    async run({ queue }) {
      await put(queue, "a");
      same(await isTaken(queue, "a"), false, "beside a job with the same generated id");
      const [generated, own] = await take(queue);
      await settle(queue, [generated as Delivery], ACK);
      same(await isTaken(queue, "a"), true, "after that job");
      await settle(queue, [own as Delivery], ACK);
    },
  },
];
