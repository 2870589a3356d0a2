// needs: nats, postgres, redis
/** Many customers on four real stores. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { scratchJobs } from "../../hosts/app/scratch.ts";
import { eventually } from "../../support/eventually.ts";
import { startNats } from "../../support/nats_server.ts";
import { type PostgresServer, startPostgres } from "../../support/postgres_server.ts";
import { type RedisServer, startRedis } from "../../support/redis_server.ts";
import { sized } from "../../support/sized.ts";
import { shop } from "./shop.ts";

// On a busy disk, SQLite blocks this process, and the other partitions' requests time out.
const scratch = scratchJobs(process.env.TEST_SERVERS_FOLDER);
let postgres: PostgresServer;
let one: RedisServer;
let two: RedisServer;
beforeAll(async () => {
  [postgres, one, two] = await Promise.all([startPostgres(), startRedis(), startRedis({ persist: true })]);
}, 60_000);
afterAll(() => Promise.all([postgres, one, two].map((server) => server?.stop())));

const CUSTOMERS = sized(400, 1_000);

test("four partitions share many customers evenly, and each customer's ids, order, children and signals hold", async () => {
  const { queues, edits, orders, changes } = shop();
  const partitions = {
    a: postgres.url,
    b: `${one.url}/0`,
    c: `${one.url}/1`,
    d: `sqlite:${scratch.folder}/d.sqlite`,
  };
  const work: Record<string, number> = { a: 0, b: 0, c: 0, d: 0 };
  const jobs = scratch.create({
    queues,
    partitions,
    log: () => {},
    on: (event) => {
      if (event.type === "settled" && event.verdict === "ack") work[event.partition!]! += 1;
    },
  });
  // Another process has its own connections, and has to find the same stores.
  const web = scratch.create({ partitions });
  await jobs.start();
  const serve = async (customer: string) => {
    const own = web.for(customer);
    const id = `order:${customer}`;
    const first = await own.enqueue(orders, customer, { id });
    const second = await jobs.for(customer).enqueue(orders, customer, { id });
    expect([first.duplicate, second.duplicate]).toEqual([false, true]);
    for (const n of [1, 2, 3]) await own.enqueue(edits, { customer, n }, { key: customer });
    await own.signal(orders, id, "paid", `paid by ${customer}`);
    expect(await own.result(orders, id)).toEqual([`invoice of ${customer}`, `paid by ${customer}`]);
  };
  const customers = Array.from({ length: CUSTOMERS }, (_, n) => `customer-${n}`);
  const waiting = customers.values();
  await Promise.all(
    Array.from({ length: 100 }, async () => {
      for (const customer of waiting) await serve(customer);
    }),
  );
  await eventually(
    () => Object.values(work).reduce((sum, n) => sum + n),
    (all) => all === 5 * CUSTOMERS,
  );
  expect(customers.map((customer) => changes.get(customer))).toEqual(customers.map(() => [1, 2, 3]));
  console.log("Jobs by partition:", work);
  for (const count of Object.values(work)) expect(Math.abs(count / (1.25 * CUSTOMERS) - 1)).toBeLessThan(0.2);
}, 120_000);

test("a partition that is down stops neither producers, drains, workers nor the API of the others", async () => {
  const { queues, invoices } = shop();
  const options = {
    queues,
    log: () => {},
    partitions: { a: two.url, b: `${one.url}/2` },
    place: (key: string) => key,
  };
  const before = scratch.create(options);
  for (const own of before.partitions) await own.enqueue(invoices, "early", { id: "early" });
  await before.close();
  await two.kill();

  const jobs = scratch.create(options);
  await expect(jobs.for("a").enqueue(invoices, "lost")).rejects.toMatchObject({ code: "broker-failed" });
  await expect(jobs.drain()).rejects.toThrow("Partition a: ");
  expect((await jobs.for("b").find(invoices, "early"))?.state).toBe("done");
  const route = jobs.dashboard({ authorize: () => true });
  const statusOf = async (path: string) => (await route(new Request(`http://localhost${path}`))).status;
  const paths = [
    "/",
    "/health",
    "/partitions/b/v1/queues",
    "/partitions/a/v1/queues",
    "/partitions/a/health",
  ];
  expect(await Promise.all(paths.map(statusOf))).toEqual([200, 200, 200, 503, 503]);

  await jobs.start();
  const { id } = await jobs.for("b").enqueue(invoices, "late");
  expect(await jobs.for("b").result(invoices, id)).toBe("invoice of late");
  await two.restart();
  expect(await jobs.for("a").result(invoices, "early")).toBe("invoice of early");
}, 60_000);

test("NATS can be a partition", async () => {
  const nats = await startNats();
  try {
    const { invoices } = shop();
    const partitions = { a: nats.url, b: `sqlite:${scratch.folder}/b.sqlite` };
    const jobs = scratch.create({ queues: [invoices], partitions });
    for (const own of jobs.partitions) await own.enqueue(invoices, "tea");
    expect(await jobs.drain()).toMatchObject({ acked: 2 });
    const swapped = scratch.create({ partitions: { a: partitions.b, b: partitions.a } });
    await expect(swapped.partitions[1]!.enqueue(invoices, "tea")).rejects.toThrow("also that of partition a");
    await Promise.all([jobs.close(), swapped.close()]);
  } finally {
    await nats.stop();
  }
}, 60_000);
