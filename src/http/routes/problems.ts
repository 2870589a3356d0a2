/**
 * `GET /v1/queues/:queue/problems`: the work that fails in a queue, by step and cause.
 *
 * @module
 */
import { Hono } from "hono/tiny";
import { isFullBroker } from "../../broker.ts";
import { type Problems, problemsOf, whyNoWrites } from "../../producer/problems.ts";
import { mayHaveRetried, readQueue } from "../../worker/history/activity.ts";
import type { QueueRouteOptions } from "../monitoring/queue_reports.ts";
import { assertNoParameters, READ_METHODS, refuseOtherMethods } from "../request.ts";

/** Work that has waited for this long may wait because the store refuses writes. In milliseconds. */
const SUSPICIOUS_MS = 10_000;

export interface QueueProblems extends Problems {
  readonly queue: string;
  /** Set if the store has refused a write. That is tried only if work is late, or a request has failed. */
  readonly storeError?: string | undefined;
}

export function problemRoute({ registry, platform, worker }: QueueRouteOptions): Hono {
  const routes = new Hono();
  routes.get("/queues/:queue/problems", async (c) => {
    assertNoParameters(c);
    const target = await registry.target(c.req.param("queue"));
    const { broker, queue } = target;
    const reading = await readQueue(broker, queue);
    const { sizes, jobOverdueMs, recordOverdueMs = 0 } = reading;
    const own = worker?.stats().find((one) => one.queue === queue.name);
    const now = platform.wallNow();
    const lateMs = Math.max(jobOverdueMs ?? now - (sizes?.oldestAt ?? now), recordOverdueMs);
    const isSuspicious =
      (lateMs >= SUSPICIOUS_MS && !sizes?.paused) ||
      worker?.stats().some(({ brokerErrors }) => brokerErrors > 0);
    const storeError = isSuspicious && isFullBroker(broker) ? await whyNoWrites(queue) : undefined;
    return c.json({
      queue: queue.name,
      ...(await problemsOf(target, sizes, mayHaveRetried(reading, own, now))),
      storeError,
    } satisfies QueueProblems);
  });
  refuseOtherMethods(routes, "/queues/:queue/problems", READ_METHODS);
  return routes;
}
