/** Fills a broker as a case says, and starts its app. */
import { setSystemTime, spyOn } from "bun:test";
import { join } from "node:path";
import { connect } from "nats.ws";
import { job } from "../../../adapters/conformance/steps.ts";
import { ServerClock } from "../../../adapters/nats/connection/server_clock.ts";
import { NatsBroker } from "../../../adapters/nats/mod.ts";
import * as eddy from "../../../runtimes/app/mod.ts";
import { startGateway } from "../../../tools/gateway/gateway.ts";
import { startRedisOverHttp } from "../../support/gateway.ts";
import { LONG } from "../../support/nats_fixture.ts";
import { startNats } from "../../support/nats_server.ts";
import { passRedisTime } from "../../support/redis_clock.ts";
import { UpstashModel } from "../../support/upstash_model.ts";
import { Workerd } from "../../support/workerd.ts";
import { appOf } from "./app.ts";

const TOKEN = "test-token";
const EARLIER_MS = 600_000;

export const BROKERS = {
  async Redis(stack) {
    const redis = await startRedisOverHttp();
    let { gateway } = redis;
    stack.defer(() => Promise.all([gateway.stop(), redis.server.stop()]));
    async function acceptOnly(token) {
      await gateway.stop();
      gateway = startGateway({ redis: redis.server.url, token, port: gateway.port });
    }
    return {
      url: gateway.url,
      connect: () => redis.connect(),
      acceptOnly,
      fillDeadLetters(name) {
        const upstash = stack.adopt(new UpstashModel({ gateway }), (one) => one.stop());
        upstash.fullKey = `eddy:{${name}}:dead`;
        this.url = upstash.url;
      },
      refuseWrites: () => redis.server.failSnapshots(true),
      pass: (ms) => passRedisTime(redis.server, ms),
    };
  },
  async NATS(stack) {
    const login = (token) => `authorization { token: "${token}" }`;
    const nats = stack.adopt(await startNats({ config: login(TOKEN) }), (one) => one.stop());
    async function updateStream(stream, config) {
      const client = await connect({ servers: nats.url, token: TOKEN });
      await (await client.jetstreamManager()).streams.update(stream, config);
      await client.close();
    }
    return {
      url: nats.url,
      connect: () => new NatsBroker({ url: nats.url, token: TOKEN }),
      acceptOnly: (token) => nats.reconfigure(login(token)),
      fillDeadLetters: (name) => updateStream(`EDDY_DEAD_${name}`, { max_bytes: 1 }),
      refuseWrites: (name) => updateStream(`EDDY_JOBS_${name}`, { max_msg_size: 1 }),
    };
  },
};

async function drainOnce({ connect }, queues) {
  if (queues.length === 0) return;
  const jobs = appOf(eddy, { queues, broker: connect });
  await jobs.drain({ budget: { maxWait: 0 } });
  await jobs.close();
}

/** Leaves the broker as if the apps' last drains had run ten minutes ago. */
async function drainEarlier(broker, apps) {
  // On NATS, the client works out due times from the server's clock.
  const { read } = ServerClock.prototype;
  using _ = spyOn(ServerClock.prototype, "read").mockImplementation(function (from, to, storedAt) {
    read.call(this, from, to, storedAt - EARLIER_MS);
  });
  // No schedule is due at this second.
  setSystemTime(new Date(Date.now() - EARLIER_MS).setSeconds(1));
  await Promise.all(apps.map((queues) => drainOnce(broker, queues))).finally(() => setSystemTime());
  await broker.pass?.(EARLIER_MS);
}

async function fill({ connect }, queues) {
  const broker = connect();
  for (const { name, late, fresh, key, isPaused } of queues.filter(
    (one) => one.late || one.fresh || one.isPaused,
  )) {
    const queue = broker.queue(name, LONG);
    await queue.open();
    const enqueuedAt = Date.now() - (late ? EARLIER_MS : 0);
    const jobs = (late ?? fresh)?.map((action, n) => ({
      ...job(`${n}`, { body: JSON.stringify(action), ...(key && { key }) }),
      attempts: 0,
      enqueuedAt,
    }));
    if (jobs) await queue.moveIn({ id: crypto.randomUUID(), jobs });
    if (isPaused) await queue.pause();
  }
  await broker.close();
}

async function onBun(app, { token = TOKEN, isStarted = true, losesLogin, refusedWrites }, broker, stack) {
  process.env.EDDY_BROKER_TOKEN = token;
  const jobs = stack.adopt(appOf(eddy, app), (one) => one.close());
  const fetch = jobs.dashboard({ authorize: () => true });
  const server = Bun.serve({ port: 0, hostname: "127.0.0.1", idleTimeout: 0, fetch });
  stack.defer(() => server.stop(true));
  // The diagnosis has to show these errors.
  const worker = isStarted && (await jobs.start().catch(() => {}));
  if (refusedWrites) await broker.refuseWrites(refusedWrites);
  if (losesLogin) {
    await broker.acceptOnly("renewed");
    await worker.done.catch(() => {});
    await broker.acceptOnly(TOKEN);
  }
  return server.url.origin;
}

async function inWorkerd(app, { token = TOKEN, isStarted = true, runner }, _, stack) {
  const workerd = await Workerd.start({
    entry: join(import.meta.dir, "worker.ts"),
    bindings: { APP: JSON.stringify(app), EDDY_BROKER_TOKEN: token },
    objects: runner === "cron" ? {} : { EDDY_DRAINS: "EddyQueue" },
    flags: ["nodejs_compat"],
    rules: { requests: app.plan ? 10_000 : 50, connections: 6 },
  });
  stack.defer(() => workerd.stop());
  if (isStarted) await workerd.scheduled();
  return (await workerd.url()).origin;
}

/** Returns the dashboard's address. */
export async function deploy(setup, stack) {
  const { queues, runner, hasRunBefore, options } = setup;
  const broker = await BROKERS[setup.broker](stack);
  const [own, others] = [undefined, "other"].map((owner) => queues.filter((one) => one.owner === owner));
  if (hasRunBefore) await drainEarlier(broker, [own, others]);
  await fill(broker, queues);
  if (setup.fullDeadLetters) await broker.fillDeadLetters(setup.fullDeadLetters);
  if (!hasRunBefore) await drainOnce(broker, others);
  const start = runner === "worker" ? onBun : inWorkerd;
  return await start({ ...options, queues: own, broker: broker.url }, setup, broker, stack);
}
