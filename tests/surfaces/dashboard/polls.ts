/** A Worker on the free plan, and brokers that count what its dashboard costs. */
import { join } from "node:path";
import { job } from "../../../adapters/conformance/steps.ts";
import { NatsBroker } from "../../../adapters/nats/mod.ts";
import { pauseMs } from "../../../src/http/dashboard/page/pace.ts";
import { queuePoll } from "../../../src/http/dashboard/page/queue_poll.ts";
import { eventually } from "../../support/eventually.ts";
import { startRedisOverHttp } from "../../support/gateway.ts";
import { freePort } from "../../support/kept_server.ts";
import { LONG } from "../../support/nats_fixture.ts";
import { startNats } from "../../support/nats_server.ts";
import { Workerd } from "../../support/workerd.ts";

export const SERVERS = {
  async Redis() {
    const redis = await startRedisOverHttp();
    const { server, gateway } = redis;
    return {
      bindings: { EDDY_BROKER: gateway.url, EDDY_BROKER_TOKEN: gateway.token },
      connect: (options = {}) => redis.connect(options),
      addKeys: (count) =>
        server.command("EVAL", `for n = 1, ${count} do redis.call('SET', 'foreign:' .. n, 1) end`, "0"),
      damage: (name) => server.command("SET", `eddy:{${name}}:history`, "no list"),
      repair: (name) => server.command("DEL", `eddy:{${name}}:history`),
      refuseListing: () => server.command("ACL", "SETUSER", "default", "-scan"),
      /** The commands so far, with those of scripts. */
      async cost() {
        const stats = String(await server.command("INFO", "commandstats"));
        this.asked = (this.asked ?? 0) + 1;
        return [...stats.matchAll(/:calls=(\d+)/g)].reduce(
          (sum, [, calls]) => sum + Number(calls),
          -this.asked,
        );
      },
      [Symbol.asyncDispose]: () => redis.stop(),
    };
  },
  async NATS() {
    const monitor = `127.0.0.1:${await freePort()}`;
    const denying = (subject) => `http: "${monitor}"
      no_auth_user: app
      authorization { users: [{ user: app, password: app, permissions: { publish: { deny: ["${subject}"] } } }] }`;
    const nats = await startNats({ config: denying("nothing") });
    return {
      bindings: { EDDY_BROKER: nats.url },
      connect: (options = {}) => new NatsBroker({ url: nats.url, ...options }),
      damage: (name) => nats.reconfigure(denying(`$JS.API.STREAM.INFO.EDDY_JOBS_${name}`)),
      refuseListing: () => nats.reconfigure(denying("$JS.API.STREAM.NAMES")),
      /** The messages that clients have sent so far. Waits, because a closing connection is on no list. */
      async cost() {
        const read = async (path) => (await fetch(`http://${monitor}/${path}`)).json();
        const { total_connections } = await read("varz");
        const { connections } = await eventually(
          () => read("connz?state=closed&limit=10000"),
          ({ total }) => total >= total_connections,
        );
        return connections.reduce((sum, one) => sum + one.in_msgs, 0);
      },
      [Symbol.asyncDispose]: () => nats.stop(),
    };
  },
};

export async function deploy(server, queues, { every = "", ...options } = {}) {
  const workerd = await Workerd.start({
    entry: join(import.meta.dir, "polls_worker.ts"),
    bindings: { ...server.bindings, QUEUES: `${queues}`, EVERY: every },
    flags: ["nodejs_compat"],
    rules: { requests: 50, connections: 6 },
    ...options,
  });
  return Object.assign(workerd, { [Symbol.asyncDispose]: () => workerd.stop() });
}

/** Gives each queue a job that has waited for ten minutes. */
export async function strand(broker, names) {
  for (const name of names) {
    const queue = broker.queue(name, LONG);
    await queue.open();
    const late = { ...job("a", { body: "{}" }), attempts: 0, enqueuedAt: Date.now() - 600_000 };
    await queue.moveIn({ id: crypto.randomUUID(), jobs: [late] });
  }
  await broker.close();
}

function* pollTimes(everyMs, use) {
  for (let at = 0; at < 3_600_000; at += pauseMs(everyMs, use === "used" ? 0 : at, use === "wall")) yield at;
}

/** Returns the cost of the first page in an hour. `measure` returns the reply and the cost of a path. */
export async function costOfHour(measure, queues, use) {
  let [sum, now] = [0, 0];
  const get = async (path) => {
    const { reply, cost } = await measure(path);
    sum += cost;
    return reply;
  };
  const poll = queuePoll(get, 60, () => now);
  for (now of pollTimes(2_000, use)) await poll("/v1/queues");
  for (const _ of pollTimes(20_000, use))
    for (let n = 0; n < queues; n++) await get("/v1/queues/q1/problems");
  return sum;
}

/** Returns a function that sends each path once, and remembers its reply and its cost. */
export function meter(server, send) {
  const known = new Map();
  return async (path) => {
    if (!known.has(path)) {
      const before = await server.cost();
      known.set(path, { reply: await send(path), cost: (await server.cost()) - before });
    }
    return known.get(path);
  };
}
