// needs: browser, redis, nats, postgres
/** A schedule whose queue has no handler is named before it is due. Another process's handler is no fault. */
import { expect, setDefaultTimeout, test } from "bun:test";
import { createJobs, cron, queue, schedules } from "../../../runtimes/app/mod.ts";
import { CHECK_NAMES } from "../../../src/doctor/doctor.ts";
import { openPage, startBrowser } from "../../support/browser.ts";
import { startRedisOverHttp } from "../../support/gateway.ts";
import { startNats } from "../../support/nats_server.ts";
import { startPostgres } from "../../support/postgres_server.ts";
import { scratch } from "../../surfaces/cli/process.ts";
import { sees } from "../../surfaces/dashboard/reading.ts";

setDefaultTimeout(120_000);

const stopped = (one) => one.stop();
const BROKERS = {
  SQLite: async (stack) => `sqlite:${stack.use(await scratch({})).file("jobs.sqlite")}`,
  async Redis(stack) {
    const redis = stack.adopt(await startRedisOverHttp(), stopped);
    return () => redis.connect();
  },
  NATS: async (stack) => stack.adopt(await startNats(), stopped).url,
  Postgres: async (stack) => stack.adopt(await startPostgres(), stopped).url,
};

/** Returns the dashboard of an app with the queue `own`. The broker's other queues have yearly schedules. */
async function deploy(name, stack) {
  const broker = await BROKERS[name](stack);
  const appOf = (one) =>
    stack.adopt(
      createJobs({ queues: [queue(one).handle(() => {})], schedules: schedules(), broker, log() {} }),
      (jobs) => jobs.close(),
    );
  const own = appOf("own");
  for (const one of ["own", "old", "paused", "workers"])
    await own.schedules.set(cron(`ada ${one}`, "0 0 29 2 *", queue(one), null));
  await own.schedules.pause(queue("paused"), "ada paused");
  await appOf("workers").start();
  const fetch = own.dashboard({ authorize: () => true });
  const server = Bun.serve({ port: 0, hostname: "127.0.0.1", idleTimeout: 0, fetch });
  stack.defer(() => server.stop(true));
  return server.url.origin;
}

test.each(Object.keys(BROKERS))(
  "on %s, the doctor warns only of the queue that nobody runs",
  async (name) => {
    await using stack = new AsyncDisposableStack();
    const origin = await deploy(name, stack);
    const body = JSON.stringify({ cursor: CHECK_NAMES.length });
    const { findings } = await (await fetch(`${origin}/v1/doctor`, { method: "POST", body })).json();
    const of = (one) => findings.find(({ message }) => message.startsWith(`Queue ${one}:`));
    expect(of("old")).toMatchObject({
      status: "warning",
      message:
        'Queue old: This app has no handler for its schedule "ada old", and no other worker has answered',
    });
    for (const one of ["own", "paused", "workers"]) expect(of(one)).toMatchObject({ status: "ok" });

    const { queues } = await (await fetch(`${origin}/v1/queues`)).json();
    expect(queues.filter(({ diagnosis }) => diagnosis)).toEqual([]);
    expect(queues.find((one) => one.queue === "old").unhandledSchedules).toContain('"ada old"');
    expect(queues.find((one) => one.queue === "own").unhandledSchedules).toBeUndefined();
  },
);

test("the first page and the page of schedules name it, and raise no alarm", async () => {
  await using stack = new AsyncDisposableStack();
  const origin = await deploy("SQLite", stack);
  const { page } = await openPage(
    stack.adopt(await startBrowser(), (one) => one.close()),
    origin,
  );
  await sees(page, 'old: This app has no handler for its schedule "ada old"', ".concerns");
  await sees(page, "The queue is fine", ".concerns");
  await page.click('.concerns a[href$="old/schedules"]');
  await sees(page, "no handler in this app", ".schedules");
});
