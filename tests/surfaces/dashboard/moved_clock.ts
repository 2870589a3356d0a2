/**
 * A worker with the dashboard, whose clock begins in the past. `createJobs` takes no clock.
 *
 * @module
 */
import { MemoryBroker } from "../../../adapters/memory.ts";
import { bunPlatform } from "../../../runtimes/platform/bun.ts";
import { dashboard } from "../../../src/http/dashboard/mod.ts";
import { createApp } from "../../../src/http/mod.ts";
import type { HandledQueue } from "../../../src/mod.ts";
import { defineWorker, Producer, startWorker } from "../../support/parts.ts";
import { TOKEN } from "./tokens.ts";

export async function serveInThePast(queues: HandledQueue[], agoMs: number) {
  let passedMs = 0;
  const real = bunPlatform();
  const platform = {
    ...real,
    now: () => real.now() + passedMs,
    wallNow: () => real.wallNow() + passedMs - agoMs,
  };
  const broker = new MemoryBroker({ now: () => platform.now(), wallNow: () => platform.wallNow() });
  const definition = defineWorker({ queues });
  const log = () => {};
  const worker = await startWorker(definition, { broker, platform, log });
  const app = createApp({
    definition,
    broker,
    platform,
    worker,
    log,
    dashboard,
    requireToken: true,
    token: TOKEN,
  });
  const server = Bun.serve({ port: 0, hostname: "127.0.0.1", fetch: app.fetch });
  return {
    url: `${server.url}dashboard/`,
    producer: new Producer({ broker, platform }),
    /** Moves the clocks of the worker and the broker. Timers do not notice it. */
    passMs(ms: number) {
      passedMs += ms;
    },
    async stop() {
      await server.stop(true);
      await worker.stop();
      await broker.close();
    },
  };
}
