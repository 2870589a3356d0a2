/**
 * A queue on a real cluster of three nodes that fail. `bench/programs/nats_failover.ts` does the same for
 * longer, with more kinds of failures.
 */
import { afterAll, afterEach, beforeAll, expect, setDefaultTimeout, test } from "bun:test";
import { ids, put, take } from "../../../adapters/conformance/steps.ts";
import { NatsBroker, type NatsBrokerOptions } from "../../../adapters/nats/mod.ts";
import type { BrokerQueue } from "../../../src/broker.ts";
import { BrokerRefusedError } from "../../../src/errors.ts";
import { NatsCluster } from "../../support/nats_cluster.ts";
import { runFailover, SHORT } from "../../support/nats_failover.ts";
import { LONG } from "../../support/nats_fixture.ts";
import { Operator } from "../../support/nats_tap.ts";

setDefaultTimeout(120_000);

let cluster: NatsCluster;
const brokers: NatsBroker[] = [];

beforeAll(async () => {
  cluster = await NatsCluster.start();
});
afterEach(async () => {
  await Promise.all(brokers.splice(0).map((broker) => broker.close()));
});
afterAll(() => cluster?.stop());

function queueOn(
  node: number,
  name: string,
  options: Partial<NatsBrokerOptions> = {},
  requestTimeoutMs = LONG.requestTimeoutMs,
): BrokerQueue {
  const broker = new NatsBroker({ url: cluster.urls[node] as string, ...options });
  brokers.push(broker);
  return broker.queue(name, { ...LONG, requestTimeoutMs });
}

/** Repeats a request for up to a minute, as a worker does, until it succeeds. */
async function again<T>(request: () => Promise<T>): Promise<T> {
  const deadline = performance.now() + 60_000;
  for (;;) {
    try {
      return await request();
    } catch (error) {
      if (error instanceof BrokerRefusedError || performance.now() > deadline) throw error;
      await Bun.sleep(50);
    }
  }
}

test("six clients open a new queue at the same time, and all can use it at once", async () => {
  const queues = [0, 1, 2, 0, 1, 2].map((node) => queueOn(node, "new"));
  const taken = await Promise.all(
    queues.map(async (queue, index) => {
      await queue.open();
      await put(queue, `job-${index}`);
      // A busy node delivers a job a moment later.
      return await again(async () => {
        const jobs = await take(queue, 1);
        if (jobs.length === 0) throw new Error("There is no job yet");
        return jobs;
      });
    }),
  );
  expect(ids(taken.flat()).sort()).toEqual([0, 1, 2, 3, 4, 5].map((index) => `job-${index}`));
});

test("a queue with fewer replicas than requested is refused, with the commands that change it", async () => {
  await queueOn(0, "few", { replicas: 1 }).open();
  const error = await queueOn(1, "few", { replicas: 3 })
    .open()
    .catch((thrown: unknown) => thrown);
  expect(error).toBeInstanceOf(BrokerRefusedError);
  expect((error as Error).message).toBe(
    "Cannot open queue few: it exists with 1 of the 3 replicas that you asked for. " +
      "Run nats stream edit EDDY_JOBS_few --replicas 3 && nats stream edit EDDY_DEAD_few --replicas 3",
  );
  const operator = await Operator.connect(cluster.urls[2] as string);
  for (const stream of ["EDDY_JOBS_few", "EDDY_DEAD_few"]) {
    const { config } = await operator.api<{ config: object }>(`STREAM.INFO.${stream}`);
    await operator.api(`STREAM.UPDATE.${stream}`, { ...config, num_replicas: 3 });
  }
  await operator.close();
  await queueOn(1, "few", { replicas: 3 }).open();
});

test("a producer and two workers continue while the leader is cut off from the others", async () => {
  const report = await runFailover(cluster, { jobs: 1_000, jobsPerSecond: 100, disturbances: SHORT });
  expect(report.lost).toEqual([]);
  expect(report.left).toBe(0);
  const slowest = Math.max(...report.recoveries.map(({ ms }) => ms));
  console.log(`nats cluster: ${report.jobs} jobs, 0 lost, slowest recovery ${Math.round(slowest)} ms`);
});

test("a client that knows one node continues when that node dies; if two are down, it reports that there is no leader", async () => {
  await again(() => queueOn(0, "two").open());
  const leader = await cluster.settled("EDDY_JOBS_two");
  const first = (leader + 1) % 3;
  const queue = queueOn(first, "two", {}, 2_000);
  await again(() => queue.open());
  await put(queue, "before");
  await cluster.nodes[first]?.kill();
  /** Enqueues until it works or there is no leader. Returns the errors. */
  const enqueue = async (id: string) => {
    const deadline = performance.now() + 60_000;
    const said: string[] = [];
    while (performance.now() < deadline) {
      const error = await put(queue, id).catch((thrown: Error) => thrown);
      if (!(error instanceof Error)) return said;
      said.push(error.message);
      if (error.message.includes("has no leader")) return said;
    }
    return said;
  };
  await enqueue("one-is-dead");
  await cluster.nodes[leader]?.kill();
  const said = await enqueue("two-are-dead");
  expect(said.at(-1)).toContain("the queue has no leader in the NATS cluster right now");
  expect(said.join()).not.toContain("is gone");
  await Promise.all([cluster.nodes[first]?.restart(), cluster.nodes[leader]?.restart()]);
  const waiting = await again(async () => (await queue.peek?.("ready", 10)) ?? []);
  expect(waiting.map(({ id }) => id)).toContain("before");
});
