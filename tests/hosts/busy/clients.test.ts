// needs: redis
/** Eddy cannot stop a client's own timeout while a request waits. It says so, and its advice works. */
import { expect, setDefaultTimeout, test } from "bun:test";
import { until } from "../../support/until.ts";
import { deploy } from "./deploy.ts";

setDefaultTimeout(240_000);

const start = (objects, timeout) =>
  deploy("clients_worker.ts", { broker: "Redis", runner: "paid", options: { objects } }, { timeout });
const called = (app, queue, count) =>
  until(`${queue} has got ${count} calls`, () => app.service.callsOf(queue).length >= count);

async function firstAdvice(app) {
  await until("the log has advice", () => app.advice().length > 0);
  return app.advice()[0];
}

test.concurrent.each([
  ["ky", {}],
  ["openai", { webhooks: 2 }],
])("a timeout of %s in line names enough objects, with %j", async (client, objects) => {
  await using app = await start(objects, 2_000);
  await app.enqueue("webhooks", 1, (name) => ({ name, client, held: true }));
  expect(await firstAdvice(app)).toMatch(/waited \d+ ms for a connection.*`objects: { webhooks: 5 }`/);
});

test.concurrent("with the advised objects, a reply waits for no other job's model", async () => {
  await using app = await start({ tickets: 4 }, 60_000);
  await app.enqueue("tickets", 20, (name) => ({ name, held: true }));
  await called(app, "model", 20);
  app.service.release(1);
  await called(app, "replies", 1);
  app.service.release();
  await called(app, "replies", 20);
  expect([await app.failures(), app.advice(), app.service.repeated()]).toEqual([[], [], 0]);
});

test.concurrent("a mail gets past five hanging pings, and the log names their queue", async () => {
  await using app = await start({});
  await app.enqueue("visits", 6, (name) => ({ name }));
  await called(app, "pings", 5);
  await app.enqueue("mails", 1, (name) => ({ name }));
  await called(app, "mails", 1);
  expect(await firstAdvice(app)).toContain("A request outlived its job");
  expect(app.output()).toMatch(/outlived its job[^}]*visits/);
});
