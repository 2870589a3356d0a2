/**
 * Apps that have only drains, as on Workers or Vercel, and the alerts that they should raise.
 *
 * @module
 */
import { resolve } from "node:path";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { startNats } from "../../support/nats_server.ts";
import { startRedis } from "../../support/redis_server.ts";

export const ALERTS = resolve(import.meta.dir, "../../../monitoring/alerts.yml");
export const TOKEN = "the-token-of-prometheus";

const work = queue<number>("work");
const fail = () => Promise.reject(new Error("The service is down"));
/** No retry comes due during a test, so no job becomes a dead letter. */
const backoff = () => 3_600_000;

const KINDS = {
  healthy: { handler: work.handle(() => {}), alerts: [] },
  "one job in ten fails": {
    handler: work.handle(({ body }) => (body === 0 ? fail() : undefined), { backoff }),
    alerts: [],
  },
  "all jobs fail": { handler: work.handle(fail, { backoff }), alerts: ["EddyManyFailures"] },
  "all steps fail": {
    handler: work.workflow((run) => run.step("call", fail, { backoff })),
    alerts: ["EddyFailingSteps"],
  },
};

/** Starts an app of each kind on Redis and on NATS. */
export async function drainedApps(stack: AsyncDisposableStack) {
  const servers = {
    Redis: stack.adopt(await startRedis(), (one) => one.stop()),
    NATS: stack.adopt(await startNats(), (one) => one.stop()),
  };
  return Object.entries(servers).flatMap(([broker, { url }]) =>
    Object.entries(KINDS).map(([kind, { handler, alerts }], index) => {
      // The first queue stores a drain's note, which has to cover the others too.
      const queues = [queue("first").handle(() => {}), handler];
      const options = { queues, broker: `${url}?prefix=app${index}`, log: () => {} };
      const jobs = stack.adopt(createJobs(options), (one) => one.close());
      return {
        name: `${broker}: ${kind}`,
        alerts,
        api: jobs.dashboard({ token: TOKEN }),
        /** Runs ten jobs. An idle drain follows, which must not hide them. */
        async cron() {
          await jobs.enqueueMany(
            work,
            Array.from({ length: 10 }, (_, body) => ({ body })),
          );
          await jobs.drain();
          await jobs.drain();
        },
      };
    }),
  );
}
