/** A Worker with a declared schedule, whose variables choose how it names its broker. */
import { env } from "cloudflare:workers";
import { RedisBroker } from "../../../adapters/redis/mod.ts";
import { createJobs, every, queue, schedules } from "../../../runtimes/app/workers_nats.ts";
import { DurableObjectBroker } from "../../../runtimes/cloudflare/mod.ts";

const OPTIONS = {
  redisFunction: { broker: () => new RedisBroker({ url: env.REDIS, token: env.EDDY_BROKER_TOKEN }) },
  objectFunction: { broker: () => new DurableObjectBroker({ namespace: env.EDDY_QUEUE }) },
  redisPartition: { partitions: { a: env.REDIS } },
  objectPartition: { partitions: { a: "objects:" } },
};

const work = queue("work").handle(
  ({ id }) => {
    if (id === "left" && env.IS_FIRST) throw new Error("This job outlasts the first deploy");
    console.log(`ran ${id}`);
  },
  { maxAttempts: 1_000, backoff: { base: "200ms", max: "200ms" } },
);
const jobs = createJobs({
  queues: [work],
  schedules: schedules(every("declared", "1s", work, null)),
  onError: (error, { kind, id }) => console.log(`onError ${kind} ${id}: ${error.message}`),
  ...OPTIONS[env.OPTIONS],
});

export class EddyQueue extends jobs.QueueObject {}

export default {
  async fetch() {
    await jobs.for("key").schedules.set(every("set", "1s", work, null, { missed: "all" }));
    return Response.json(await jobs.for("key").enqueue(work, null, { id: "left" }));
  },
  scheduled: jobs.scheduled,
};
