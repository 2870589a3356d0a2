// needs: redis
/** An app whose broker refuses its worker names the reason, blames nothing else, and goes on afterwards. */
import { expect, setDefaultTimeout, test } from "bun:test";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { eventually } from "../../support/eventually.ts";
import { startRedisOverHttp } from "../../support/gateway.ts";

setDefaultTimeout(120_000);

const BUDGET = "ERR This database has been suspended for exceeding the defined budget limit. SECRET";
const BLAME = /Start a worker|handler's timeout|broker's address|offers no subscriptions|SECRET/;

/** Starts an app behind a stand-in for Upstash. Its one job makes `fail` happen, and then succeeds. */
async function failingApp(stack, fail) {
  const redis = stack.adopt(await startRedisOverHttp(), (one) => one.stop());
  const upstash = { error: undefined };
  const server = Bun.serve({
    hostname: "127.0.0.1",
    port: 0,
    async fetch(request) {
      const { pathname } = new URL(request.url);
      if (upstash.error) return Response.json(upstash, { status: 400 });
      if (pathname.startsWith("/subscribe/")) return Response.json({ error: BUDGET }, { status: 400 });
      const headers = { authorization: `Bearer ${redis.gateway.token}` };
      return fetch(redis.gateway.url + pathname, { method: "POST", headers, body: await request.text() });
    },
  });
  stack.defer(() => server.stop(true));
  const lines = [];
  const mails = queue("mails").handle(() => fail(redis.server, upstash), { lease: "5m" });
  const jobs = createJobs({
    queues: [mails],
    broker: () => redis.connect({ url: server.url.origin }),
    log: (_, message, fields) => void lines.push(`${message} ${fields.error ?? ""}`),
  });
  stack.defer(() => jobs.close());
  await jobs.enqueue(mails, "SECRET");
  await jobs.start();
  const route = jobs.dashboard({ authorize: () => true });
  const ask = async (path, init) => (await route(new Request(`http://localhost${path}`, init))).json();
  const recoveries = () => lines.filter((line) => line.startsWith("The broker works again")).length;

  async function expectNamed(reason) {
    const doctor = async () => {
      await Bun.sleep(250);
      return JSON.stringify(await ask("/v1/doctor", { method: "POST", body: "{}" }));
    };
    const report = await eventually(doctor, (text) => text.includes("Queue mails: The worker is running"));
    expect(report).toMatch(new RegExp(`Queue mails: [^"]*${reason}`));
    expect(JSON.stringify(await ask("/v1/queues"))).toContain(reason);
    await eventually(
      () => lines.join(),
      (log) => log.includes(reason),
    );
    expect(report + lines.join()).not.toMatch(BLAME);
    expect(recoveries()).toBe(0);
  }

  async function expectRecovered() {
    const { queues } = await eventually(
      () => ask("/v1/queues"),
      (reply) => reply.queues?.[0].stats.acked === 1,
    );
    expect([queues[0].diagnosis, recoveries()]).toEqual([undefined, 1]);
  }
  return { server: redis.server, upstash, ask, expectNamed, expectRecovered };
}

test.concurrent("Redis cannot write to its disk", async () => {
  await using stack = new AsyncDisposableStack();
  const app = await failingApp(stack, async (server) => {
    await server.failSnapshots(true);
    await eventually(
      () => server.command("INFO", "persistence"),
      (info) => info.includes("rdb_last_bgsave_status:err"),
    );
  });
  await app.expectNamed("cannot write to its disk");
  expect((await app.ask("/v1/queues")).queues[0].diagnosis.cause).toBe("broker-failed");
  expect(await app.ask("/health")).toEqual({ status: "ok" });
  await app.server.failSnapshots(false);
  await app.expectRecovered();
});

test.concurrent("Upstash's budget is spent, so reads fail too", async () => {
  await using stack = new AsyncDisposableStack();
  const app = await failingApp(stack, (_, upstash) => {
    upstash.error = BUDGET;
  });
  await app.expectNamed("has used up its budget");
  app.upstash.error = undefined;
  await app.expectRecovered();
});
