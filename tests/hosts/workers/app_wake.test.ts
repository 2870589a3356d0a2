// needs: redis
import { expect, test } from "bun:test";
import { resolve } from "node:path";
import { startRedisOverHttp } from "../../support/gateway.ts";
import { until } from "../../support/until.ts";
import { Workerd } from "../../support/workerd.ts";

test("on the free plan, wake carries a backlog through drains, and an object never calls it", async () => {
  await using stack = new AsyncDisposableStack();
  const { gateway } = stack.adopt(await startRedisOverHttp(), (redis) => redis.stop());
  const paths: string[] = [];
  const fetch = ({ url }: Request) => new Response(String(paths.push(new URL(url).pathname)));
  const sink = stack.use(Bun.serve({ hostname: "127.0.0.1", port: 0, fetch }));
  const workerd = await Workerd.start({
    entry: resolve(import.meta.dir, "app_wake_worker.ts"),
    objects: { EDDY_QUEUE: "Queues" },
    bindings: { SINK: sink.url.origin, REDIS_URL: gateway.url, REDIS_TOKEN: gateway.token },
    rules: { requests: 50, connections: 6 },
  });
  stack.defer(() => workerd.stop());
  const seen = (kind: string) =>
    paths.flatMap((path) => (path.startsWith(`/${kind}/`) ? +path.split("/")[2]! : []));
  let delivered = 0;
  const deliverUntil = async (jobs: number) => {
    const isDone = () => new Set(seen("job")).size >= jobs;
    while (!isDone()) {
      await until("a wake-up is due", () => isDone() || (seen("wake")[delivered] ?? Infinity) <= Date.now());
      delivered += 1;
      await workerd.json("/drain");
    }
  };

  await workerd.json("/backlog");
  await deliverUntil(120);
  expect(delivered).toBeGreaterThan(1);
  delivered = seen("wake").length;
  await until("all wake-ups have passed", () => Math.max(...seen("wake")) <= Date.now());
  await workerd.json("/v1/queues/calls/jobs", {
    method: "POST",
    body: "120",
    headers: { authorization: "Bearer secret" },
  });
  await deliverUntil(121);
  await workerd.json("/object");
  await until("the object has run its job", () => seen("job").includes(-1));
  expect(paths).not.toContain("/object");
  expect((await workerd.records()).filter(({ refused }) => refused > 0)).toEqual([]);
}, 120_000);
