/** Deploys `drains_worker.ts` in workerd with the free plan's rules, for tests and benchmarks. */
import { join } from "node:path";
import { startRedisOverHttp } from "../../support/gateway.ts";
import { startNats } from "../../support/nats_server.ts";
import { startPostgres } from "../../support/postgres_server.ts";
import { until } from "../../support/until.ts";
import { Workerd, type WorkerdOptions } from "../../support/workerd.ts";

export const TOKEN = "test-token";

export const BROKERS = {
  async Redis() {
    const redis = await startRedisOverHttp({ persist: true });
    const env = { EDDY_BROKER: redis.gateway.url, EDDY_BROKER_TOKEN: redis.gateway.token };
    return {
      env,
      redis,
      server: redis.server,
      broker: () => redis.connect(),
      [Symbol.asyncDispose]: redis.stop,
    };
  },
  async NATS() {
    const server = await startNats();
    return {
      env: { EDDY_BROKER: server.url },
      server,
      broker: server.url,
      [Symbol.asyncDispose]: () => server.stop(),
    };
  },
  async Postgres() {
    const server = await startPostgres();
    // Miniflare refuses an address without a password.
    const hyperdrives = { HYPERDRIVE: server.url.replace("postgres@", "postgres:any@") };
    return { hyperdrives, server, broker: server.url, [Symbol.asyncDispose]: () => server.stop() };
  },
};

interface Settings extends Partial<Pick<WorkerdOptions, "objects" | "rules" | "entry" | "folder">> {
  readonly vars?: Record<string, string>;
  onEffect?(name: string): unknown;
}

export async function deploy(
  { env, hyperdrives = {} }: { env?: Record<string, string>; hyperdrives?: Record<string, string> },
  { vars, objects = { EDDY_DRAINS: "EddyQueue" }, rules, onEffect, ...more }: Settings = {},
) {
  /** How often each effect has reached the sink. */
  const effects = new Map();
  const logged: string[] = [];
  const held = new Map();
  const sink = Bun.serve({
    hostname: "127.0.0.1",
    port: 0,
    idleTimeout: 0,
    async fetch({ url }) {
      const name = new URL(url).pathname.slice(1);
      effects.set(name, (effects.get(name) ?? 0) + 1);
      await Promise.all([onEffect?.(name), held.get(name)]);
      return new Response("ok");
    },
  });
  const workerd = await Workerd.start({
    entry: join(import.meta.dir, "drains_worker.ts"),
    bindings: { ...env, SINK: sink.url.origin, EDDY_TOKEN: TOKEN, ...vars },
    hyperdrives,
    objects,
    flags: ["nodejs_compat"],
    rules: { requests: 50, connections: 6, depth: 16, frozenClock: true, ...rules },
    output(text) {
      logged.push(text);
      if (process.env.VERBOSE) process.stdout.write(text);
    },
    ...more,
  });
  return {
    workerd,
    effects,
    logged,
    call: <T>(...args: unknown[]) => workerd.json<T>("/call", { method: "POST", body: JSON.stringify(args) }),
    saw: (...names: string[]) =>
      until(`the sink saw ${names.slice(0, 5)}`, () => names.every((name) => effects.has(name))),
    repeated: () => [...effects].filter(([name, count]) => count > 1 && !/^(error|tick)/.test(name)),
    /** Keeps the job with this name running, until the returned function is called. */
    hold(name: string) {
      const { promise, resolve } = Promise.withResolvers();
      held.set(name, promise);
      return resolve;
    },
    async [Symbol.asyncDispose]() {
      await workerd.stop();
      await sink.stop(true);
    },
  };
}
