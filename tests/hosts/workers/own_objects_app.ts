/** Deploys `own_objects_worker.ts`, with a service that can keep its callers waiting. */
import { join } from "node:path";
import { until } from "../../support/until.ts";
import { deploy, TOKEN } from "./drains_app.ts";

export const named = (prefix, length) => Array.from({ length }, (_, n) => prefix + n);
export const jobsNamed = (names, options = (_) => ({})) =>
  names.map((name, n) => ({ body: { name }, ...options(n) }));

export async function deployObjects(broker, queues, options, { vars, ...more } = {}) {
  /** Ends each open call, by its name. The service keeps those whose names begin with "held". */
  const open = new Map();
  const service = { open, holds: true, mostOpen: 0 };
  const app = await deploy(broker, {
    entry: join(import.meta.dir, "own_objects_worker.ts"),
    vars: { QUEUES: JSON.stringify(queues), APP: JSON.stringify(options), ...vars },
    async onEffect(name) {
      if (!name.startsWith("held")) return;
      const { promise, resolve } = Promise.withResolvers();
      open.set(name, resolve);
      service.mostOpen = Math.max(service.mostOpen, open.size);
      await (service.holds ? promise : Bun.sleep(20 + ((app.effects.size * 37) % 100)));
      open.delete(name);
    },
    ...more,
  });
  const isEmpty = (queue) => app.call("counts", queue).then(({ ready, running }) => ready + running === 0);
  const emptied = (queue) => until(`${queue} is empty`, () => isEmpty(queue));
  const release = () => {
    service.holds = false;
    for (const end of open.values()) end();
  };
  return {
    ...app,
    service,
    emptied,
    release,
    /** Enqueues jobs, and waits until the service keeps so many calls. */
    async fill(queue, jobs, calls) {
      Object.assign(service, { holds: true, mostOpen: 0 });
      await app.call("enqueueMany", queue, jobs);
      await until(`${calls} calls are open`, () => open.size >= calls);
    },
    async finish(queue) {
      release();
      await emptied(queue);
    },
    /** NATS does not say when a lease ends, so a cron has to come after that. */
    async finishByCrons(queue) {
      release();
      await until(`${queue} is empty`, async () => {
        await app.workerd.scheduled();
        await Bun.sleep(300);
        return await isEmpty(queue);
      });
    },
    rested: () =>
      until("the objects rest", () =>
        Bun.sleep(700).then(async () => (await app.call("woken")).length === 0),
      ),
    post: (path, body, headers) =>
      app.workerd.json(path, {
        method: "POST",
        headers: { authorization: `Bearer ${TOKEN}`, "content-type": "application/json", ...headers },
        body: JSON.stringify(body),
      }),
  };
}
