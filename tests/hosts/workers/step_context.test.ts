// needs: redis, nats
/** A step's context and its `waitUntil`, in each kind of invocation on the free plan. */
import { expect, test } from "bun:test";
import { resolve } from "node:path";
import { startRedisOverHttp } from "../../support/gateway.ts";
import { startNats } from "../../support/nats_server.ts";
import { until } from "../../support/until.ts";
import { Workerd, type WorkerdOptions } from "../../support/workerd.ts";

const BROKERS: Record<string, (stack: AsyncDisposableStack) => Promise<Partial<WorkerdOptions>>> = {
  async Redis(stack) {
    const { gateway } = stack.adopt(await startRedisOverHttp(), (one) => one.stop());
    return { bindings: { UPSTASH_REDIS_REST_URL: gateway.url, UPSTASH_REDIS_REST_TOKEN: gateway.token } };
  },
  NATS: async (stack) => ({
    bindings: { EDDY_BROKER: stack.adopt(await startNats(), (one) => one.stop()).url },
  }),
  "Durable Objects": async () => ({ objects: { EDDY_QUEUE: "EddyQueue" } }),
};

test.each(Object.keys(BROKERS))(
  "on %s, work outlasts a cron, a request's drain and a queue consumer",
  async (name) => {
    await using stack = new AsyncDisposableStack();
    const paths: string[] = [];
    const api = Bun.serve({
      hostname: "127.0.0.1",
      port: 0,
      fetch: ({ url }) => new Response(String(paths.push(new URL(url).pathname))),
    });
    stack.defer(() => api.stop(true));
    const broker = await BROKERS[name]!(stack);
    const workerd = await Workerd.start({
      ...broker,
      entry: resolve(import.meta.dir, "step_context_worker.ts"),
      flags: ["nodejs_compat"],
      bindings: { ...broker.bindings, API: api.url.origin },
      rules: { requests: 50, connections: 6, frozenClock: true },
    });
    stack.defer(() => workerd.stop());
    await workerd.json("/order");
    expect(await workerd.scheduled()).toBe("ok");
    await until("the first step's request has come", () => paths.length === 1);
    await workerd.json("/packed");
    await until("the second step's request has come", () => paths.length === 2);
    await workerd.deliver("mails", [{ id: "m", timestamp: new Date(), attempts: 1, body: "1" }]);
    await until("the consumer's request has come", () => paths.length === 3);
    expect(paths.map((path) => path.replace(/\d+\//, ""))).toEqual([
      "/charge/open",
      "/ship/open",
      "/mail/open",
    ]);
    expect(new Set(paths.map((path) => path.split("/")[2])).size).toBe(3);
  },
  120_000,
);
