// needs: postgres, redis, nats, rabbitmq
/** A second worker gets the jobs that were prefetched with a slow one. */
import { expect, test } from "bun:test";
import { RabbitMqBroker } from "../../adapters/rabbitmq/mod.ts";
import { createJobs, queue } from "../../runtimes/app/mod.ts";
import { startRedisOverHttp } from "../support/gateway.ts";
import { startRabbitMq } from "../support/rabbitmq_server.ts";
import { sized } from "../support/sized.ts";
import { STORES } from "../support/workflow_stores.ts";

const { sqlite, postgres, redis, nats } = STORES;
async function rabbitmq() {
  const server = await startRabbitMq();
  return { connect: () => new RabbitMqBroker({ url: server.url }), stop: () => server.stop() };
}
const BROKERS = { sqlite, postgres, http: startRedisOverHttp, nats, ...sized({}, { redis, rabbitmq }) };

test.each(Object.entries(BROKERS))("%s: 140 quick jobs end while a slow one runs", async (name, start) => {
  await using stack = new AsyncDisposableStack();
  const server = await start();
  stack.defer(() => server.stop());
  const attempts = [];
  const quickAreDone = Promise.withResolvers();
  const work = queue("work").handle(({ body, attempt }) => {
    if (body === "slow") return apps[1].start().then(() => quickAreDone.promise);
    if (attempts.push(attempt) === 140) quickAreDone.resolve();
  });
  const apps = [1, 2].map(() => {
    const jobs = createJobs({ queues: [work], broker: () => server.connect(), log: () => {} });
    stack.defer(() => jobs.close());
    return jobs;
  });
  const bodies = [...Array(70).fill("quick"), "slow", ...Array(70).fill("quick")];
  await apps[0].enqueueMany(
    work,
    bodies.map((body) => ({ body })),
  );
  const startedAt = performance.now();
  await apps[0].start();
  await quickAreDone.promise;
  console.log(`${name}: the quick jobs ended after ${Math.round(performance.now() - startedAt)} ms`);
  expect(attempts).toEqual(Array(140).fill(1));
});
