/**
 * Fills a queue on NATS, runs a worker, and reports its jobs per second.
 *
 * @module
 */
import type { Backlog } from "../nats/backlog_rate.ts";

const params: Backlog & Record<"url" | "workerUrl", string> = JSON.parse(process.argv[2] as string);
const { root, jobs, delay = 0, keys, limits, maxMs } = params;
const { createJobs, queue }: typeof import("../../runtimes/app/mod.ts") = await import(
  `${root}/runtimes/app/mod.ts`
);

const [first, last] = [Promise.withResolvers<number>(), Promise.withResolvers<void>()];
const ran = new Set<number>();
const backlog = queue<number>("backlog").handle(
  ({ body }) => {
    if (ran.add(body).size === 1) first.resolve(performance.now());
    if (ran.size === jobs) last.resolve();
  },
  { concurrency: 16, ...(limits && { limits }) },
);

const producer = createJobs({ broker: params.url, queues: [backlog], log: () => {} });
// This creates the consumers and stores the limits.
await producer.drain();
const all = Array.from({ length: jobs }, (_, body) => ({
  body,
  delay,
  ...(keys && { key: `k${body % keys}` }),
}));
while (all.length > 0) await producer.enqueueMany(backlog, all.splice(0, 1_000));
await producer.close();
await Bun.sleep(delay);

let startedAt = performance.now();
await createJobs({ broker: params.workerUrl, queues: [backlog], log: () => {} }).start();
if (maxMs !== undefined) {
  startedAt = await first.promise;
  setTimeout(last.resolve, maxMs);
}
await last.promise;
console.log(JSON.stringify((1_000 * ran.size) / (performance.now() - startedAt)));
process.exit();
