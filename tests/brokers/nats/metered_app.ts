/** Apps on a fresh connection to NATS, whose downloads are counted. */
import { createJobs } from "../../../runtimes/app/mod.ts";

export function meteredApp(nats, queues, more = {}) {
  const received = { bytes: 0 };
  const openWebSocket = (url) => {
    const socket = new WebSocket(url);
    socket.addEventListener("message", ({ data }) => {
      received.bytes += data.byteLength;
    });
    return socket;
  };
  return { jobs: createJobs({ queues, broker: () => nats.connect({ openWebSocket }), ...more }), received };
}

/** Returns the report of one drain, with the bytes that it has downloaded. */
export async function cronOf(nats, queues, budget = {}) {
  const { jobs, received } = meteredApp(nats, queues);
  const report = await jobs.drain({ budget });
  await jobs.close();
  return { ...report, ...received };
}

/** Enqueues in small requests, so that each ends in time on a busy machine. */
export async function fill(jobs, queue, count, jobAt) {
  for (let from = 0; from < count; from += 200) {
    const length = Math.min(200, count - from);
    await jobs.enqueueMany(
      queue,
      Array.from({ length }, (_, at) => jobAt(from + at)),
    );
  }
}
