/** Drains in new processes learn what jobs cost from the note of the last drain. */
import { afterAll, expect, test } from "bun:test";
import { NatsBroker } from "../../../adapters/nats/mod.ts";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { natsForFile } from "../../support/nats_fixture.ts";
import { startNats } from "../../support/nats_server.ts";
import { fill } from "./metered_app.ts";

const nats = natsForFile();
const service = Bun.serve({ hostname: "127.0.0.1", port: 0, fetch: () => new Response() });
afterAll(() => service.stop(true));

async function backlog(broker, name, count, requests) {
  const jobs = createJobs({ broker });
  await fill(jobs, queue(name), count, () => ({ body: requests }));
  await jobs.close();
}

/** Counts the jobs with several requests. The handlers are new, so this process knows nothing of them. */
async function coldDrain(broker, slots) {
  const counts = { started: 0, ended: 0 };
  const queues = Object.entries(slots).map(([name, concurrency]) =>
    queue(name).handle(
      async (job) => {
        if (job.body > 1) counts.started += 1;
        for (let n = 0; n < job.body; n++) await (await job.fetch(service.url)).text();
        if (job.body > 1) counts.ended += 1;
      },
      { concurrency },
    ),
  );
  const jobs = createJobs({ broker, queues, log() {} });
  await jobs.drain({ budget: { maxRequests: 50 } });
  await jobs.close();
  return counts;
}

test("apps that share their first queue keep each other's memos, also when they are idle", async () => {
  const broker = () => nats.connect();
  const apps = [
    { shared: 1, a: 5 },
    { shared: 1, b: 5 },
  ];
  for (const name of ["a", "b"]) await backlog(broker, name, 30, 14);
  for (const slots of [...apps, ...apps, { shared: 1 }]) await coldDrain(broker, slots);
  for (const name of ["a", "b"]) {
    // Jobs that were cut short carry their own cost.
    await createJobs({ broker }).clear(queue(name), { state: "ready" });
    await backlog(broker, name, 10, 14);
    expect(await coldDrain(broker, { shared: 1, [name]: 5 })).toEqual({ started: 3, ended: 3 });
  }
});

test("a drain begins with the batch size that the last one has reached", async () => {
  const [name, broker] = [nats.name(), () => nats.connect()];
  const firstClaims = [];
  for (let drains = 0; drains < 2; drains++) {
    const asked = [];
    const work = queue(name).handle(() => {}, { concurrency: 4 });
    const on = (event) => void (event.type === "claimed" && asked.push(event.asked));
    const jobs = createJobs({ broker, queues: [work], on, log() {} });
    await fill(jobs, work, 200, (body) => ({ body }));
    await jobs.drain();
    await jobs.close();
    firstClaims.push(asked[0]);
  }
  expect(firstClaims[0]).toBe(4);
  expect(firstClaims[1]).toBeGreaterThan(4);
});

test.each([18, 30])("without the note, jobs of %d requests end beside a backlog", async (requests) => {
  await using stack = new AsyncDisposableStack();
  const user = `{ user: u, password: p, permissions: { publish: { deny: ["eddy.jobs.*.state.drain"] } } }`;
  const { url } = stack.adopt(await startNats({ config: `authorization { users: [${user}] }` }), (one) =>
    one.stop(),
  );
  const broker = () => new NatsBroker({ url, user: "u", password: "p" });
  await backlog(broker, "mails", 1_000, 1);
  await backlog(broker, "syncs", 20, requests);
  const drains = [];
  while (drains.length < 20 && !drains.at(-1)?.ended)
    drains.push(await coldDrain(broker, { mails: 5, syncs: 1 }));
  expect(drains.at(-1).ended).toBeGreaterThan(0);
});
