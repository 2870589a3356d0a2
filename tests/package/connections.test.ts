// needs: postgres, rabbitmq
/** The manual's advice for servers that allow few connections or channels holds. */
import { expect, setDefaultTimeout, test } from "bun:test";
import { createJobs, queue } from "../../runtimes/app/mod.ts";
import { pageAt } from "../support/pages.ts";
import { startPostgres } from "../support/postgres_server.ts";
import { startRabbitMq } from "../support/rabbitmq_server.ts";
import { until } from "../support/until.ts";

setDefaultTimeout(600_000);

const [, SMALL_POOL] = /add `(\?max=\d+)`/.exec(pageAt("docs/reference/brokers/postgres.md").text);

test.each([
  ["", 10],
  [SMALL_POOL, 5],
])("with %j, a busy process on Postgres has a pool of %d, and one more connection", async (query, size) => {
  await using stack = new AsyncDisposableStack();
  const server = stack.adopt(await startPostgres(), (one) => one.stop());
  const admin = stack.adopt(server.client(1), (one) => one.end());
  let done = 0;
  const queues = Array.from({ length: 16 }, (_, n) => queue(`queue-${n}`).handle(() => void done++));
  const jobs = createJobs({ queues, broker: server.url + query, log() {} });
  stack.defer(jobs.close);
  await jobs.start();
  await Promise.all(queues.map((one) => jobs.enqueueMany(one, Array(10).fill({ body: null }))));
  await until("all jobs have run", () => done === 160);
  const count = async () =>
    (await admin`select from pg_stat_activity where backend_type = 'client backend'`).length - 1;
  await until("the pool is full", async () => (await count()) > size);
  expect(await count()).toBe(size + 1);
});

test("on RabbitMQ, every slot of each queue works while channels are left", async () => {
  await using stack = new AsyncDisposableStack();
  const server = stack.adopt(await startRabbitMq(), (one) => one.stop());
  const [slowEnd, started] = [Promise.withResolvers(), []];
  const slow = queue("slow").handle(() => started.push("slow") && slowEnd.promise, { concurrency: 10 });
  const quick = queue("quick").handle(() => void started.push("quick"));
  // The client then keeps to this number as to the server's `channel_max`.
  const jobs = createJobs({ queues: [slow, quick], broker: `${server.url}?channelMax=20`, log() {} });
  stack.defer(jobs.close);
  stack.defer(slowEnd.resolve);
  await jobs.start();
  // Jobs that come one by one take a claim each.
  for (let count = 1; count <= 10; count++) {
    await jobs.enqueue(slow, null);
    await until("the slow job runs", () => started.length === count);
  }
  await jobs.enqueueMany(slow, Array(30).fill({ body: null }));
  await jobs.enqueue(quick, null);
  await until("another job runs", () => started.length > 10);
  expect(started.slice(10)).toEqual(["quick"]);
});
