/**
 * A day of examples/shop on a host that freezes after each response, on a virtual clock. Its database and
 * Stripe are local servers, so the clock stands still while a request or a job uses them.
 */
import { afterAll, expect, mock, test } from "bun:test";
import { startDatabase } from "../../../examples/shop/local/database.ts";
import { startStripe } from "../../../examples/shop/local/stripe.ts";
import * as app from "../../../runtimes/app/mod.ts";
import { seededRandom } from "../../../runtimes/simulated.ts";
import { currentJobs, FrozenHost, type FrozenHostOptions } from "../../support/frozen_host.ts";
import { sized } from "../../support/sized.ts";

const HOUR = 3_600;
const DAY = 24 * HOUR;
/** Sunday at noon. The weekly mails are due on Monday at nine. */
const START = Date.parse("2030-01-06T12:00:00Z");
const WEEKLY = 21 * HOUR;

// Each instance of the host creates the shop's jobs anew.
let shopOptions: app.JobsOptions = {};
const real = { ...app };
void mock.module("eddy/app", () => ({
  ...real,
  createJobs(options: app.JobsOptions) {
    shopOptions = options;
    return new Proxy({}, { get: (_, name) => Reflect.get(currentJobs(), name) });
  },
}));
// The shop's types are checked on their own.
const { routes } = await import(`${import.meta.dir}/../../../examples/shop/routes.ts`);
const servers = new AsyncDisposableStack();
afterAll(() => servers.disposeAsync());
const DATABASE_URL = servers.use(await startDatabase()).url;

/** Plays 27 hours. Returns when each mail was due and sent, in seconds. */
async function playDay(options: FrozenHostOptions & { cronEvery?: number; drainsInBackground?: boolean }) {
  using stripe = await startStripe();
  const env = { ...stripe.env, DATABASE_URL };
  const due = new Map<string, number>();
  const sent: [string, number][] = [];
  let busy = 0;
  let onBusy = () => {};
  const whileBusy = async <T>(work: () => T) => {
    busy += 1;
    onBusy();
    try {
      return await work();
    } finally {
      busy -= 1;
    }
  };
  const host: FrozenHost = new FrozenHost(
    () => ({
      ...shopOptions,
      context: (job) => shopOptions.context!({ ...job, env }),
      around(run, [job]) {
        const { subject } = Object(job?.body);
        if (subject) sent.push([`${job?.headers.tenant}: ${subject}`, host.seconds]);
        return whileBusy(run);
      },
    }),
    { ...options, wallStart: START },
  );
  const { clock } = host;
  const send = (path: string, init: RequestInit): Promise<Response> =>
    host.invoke(async (jobs) => {
      const response = await routes.request(path, init, env);
      expect(response.ok).toBe(true);
      if (options.drainsInBackground) jobs.drainInBackground();
      return response;
    });
  const post = async (path: string, body: object) =>
    (await send(path, { method: "POST", body: JSON.stringify(body) })).json();
  const visits: Promise<unknown>[] = [];
  const at = (seconds: number, visit: () => unknown) =>
    visits.push(clock.sleep(seconds * 1_000).then(() => whileBusy(visit)));

  const random = seededRandom(7);
  const round = crypto.randomUUID();
  for (let n = 0; n < 24; n++) {
    // The first six leave their orders open. The others come in the evening and in the morning, and pay.
    const comesAt = n < 6 ? 100 * n : (n < 15 ? 6 : 22) * HOUR + 200 * n + random() * 60;
    const paysAt = comesAt + 30 + random() * 60;
    const trialEnd = comesAt + [15, 900, HOUR, 14 * DAY][n % 4]!;
    const item = n % 5 === 0 ? "piano" : "tea";
    const tenant = `${round}-${n}`;
    const leavesAt = n < 2 ? comesAt + 600 : Infinity;
    const expectMail = (subject: string, time: number) =>
      time <= Math.min(leavesAt, 27 * HOUR) && due.set(`${tenant}: ${subject}`, time);
    let id = "";
    at(comesAt, async () => {
      const trialEndsAt = new Date(START + trialEnd * 1_000);
      ({ id } = await post(`/${tenant}/customers`, { email: "ada@example.com", trialEndsAt }));
      await post(`/${tenant}/customers/${id}/orders`, { item, cents: 500 });
    });
    expectMail("Your trial has ended", trialEnd);
    if (trialEnd < WEEKLY) expectMail("Your week", WEEKLY);
    if (n < 2) {
      at(leavesAt, () => send(`/${tenant}/customers/${id}`, { method: "DELETE" }));
      expectMail("Order cancelled", leavesAt);
    } else if (n < 6) expectMail("Order failed", comesAt + DAY);
    else {
      expectMail(item === "tea" ? "Your tea is on its way" : "Order failed", paysAt);
      visits.push(pay(tenant, paysAt));
    }
  }
  /** A customer whose order is late pays once it is there. */
  async function pay(tenant: string, seconds: number) {
    await clock.sleep(seconds * 1_000);
    const all = stripe.payments;
    const find = () => [...all].find(([, { metadata }]) => metadata.tenant === tenant);
    while (find() === undefined) await clock.sleep(10_000);
    const others = [...all.values()].filter((one) => one !== find()?.[1] && one.status === "processing");
    await whileBusy(() => {
      for (const one of others) one.status = "canceled";
      return stripe.pay(send).finally(() => {
        for (const one of others) one.status = "processing";
      });
    });
  }
  const { cronEvery = Infinity } = options;
  for (let time = cronEvery; time <= 28 * HOUR; time += cronEvery)
    visits.push(clock.sleep(time * 1_000).then(() => host.invoke((jobs) => jobs.scheduled())));

  let isOver = false;
  const end = clock.sleep(29 * HOUR * 1_000).then(() => (isOver = true));
  while (!isOver) {
    if (busy > 0) await Promise.all([clock.pass(0), Bun.sleep(1)]);
    else await clock.run(Promise.race([end, new Promise<void>((resolve) => (onBusy = resolve))]), Infinity);
  }
  await Promise.all(visits);
  expect(sent.map(([mail]) => mail).sort()).toEqual([...due.keys()].sort());
  const late = sent.map(([mail, time]) => time - due.get(mail)!);
  const [earliest, latest] = [Math.min(...late), Math.max(...late)];
  console.log(
    `${sent.length} mails, ${earliest.toFixed(1)} to ${latest.toFixed(1)} s late, ${host.woken.length} wake-ups`,
  );
  expect(earliest).toBeGreaterThan(-0.001);
  return { woken: host.woken, latest };
}

const HOSTS: [string, Parameters<typeof playDay>[0]][] = [
  ["cold instances without waitUntil", { isCold: true, dedupes: true, hasWaitUntil: false }],
  ["a warm instance", {}],
  ["a warm instance that drains in the background", { drainsInBackground: true }],
];

test.each(sized(HOSTS.slice(0, 2), HOSTS))(
  "on %s, all is on time without a cron, and an hourly one makes up for lost wake-ups",
  async (_, options) => {
    const sound = await playDay(options);
    expect(sound.latest).toBeLessThan(5);
    // Only these hours have a customer, the end of a trial, the weekly mail or a timeout.
    const hours = new Set(sound.woken.map((time) => Math.floor(time / HOUR)));
    expect([...hours]).toEqual([0, 1, 6, 7, 21, 22, 23, 24]);

    const random = seededRandom(3);
    const copies = () => [0, 2][Math.floor(random() * 10)] ?? 1;
    const faulty = await playDay({ ...options, copies, cronEvery: HOUR });
    // An order's timeout counts from its late start, and may be late itself.
    expect(faulty.latest).toBeLessThan(2 * HOUR);
    // A cold cron asks for the next time again.
    expect(faulty.woken.length).toBeLessThan(1.1 * sound.woken.length + 28);
  },
  300_000,
);
