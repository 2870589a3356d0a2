/**
 * `watchJob` across a call to a queue's object. The call stays open, and the object calls the Worker's
 * functions. So a watch takes one request, however many changes it reports.
 *
 * @module
 */
import type { BrokerQueue, JobListener, Watch } from "../../src/broker.ts";
import { ignoreRejection } from "../../src/util/async.ts";

/** The longest life of a watch, in milliseconds. Cloudflare bills an object's time while a call is open. */
export const WATCH_MS = 30_000;

/** The arguments of the verb `watchJob`. The functions arrive as RPC stubs. */
export type WatchArguments = readonly [
  id: string,
  endsOnly: boolean,
  onChange: () => Promise<void>,
  /** Called when the watch has begun. Settles when the Worker has closed the watch, or is gone. */
  untilClosed: () => Promise<void>,
];

/** Runs in the object. Resolves when the watch has ended. */
export async function serveWatch(
  queue: BrokerQueue,
  [id, endsOnly, onChange, untilClosed]: WatchArguments,
): Promise<void> {
  // A stub returns no real promise, and a listener must never throw.
  const report = async (): Promise<void> => await onChange();
  const listener = { endsOnly, forMs: WATCH_MS, onChange: () => ignoreRejection(report()) };
  const watch = await queue.watchJob?.(id, listener);
  const { promise: ended, resolve: end } = Promise.withResolvers<void>();
  const timer = setTimeout(end, WATCH_MS);
  untilClosed().then(end, end);
  await ended;
  clearTimeout(timer);
  await watch?.close();
}

/** Runs in the Worker. Returns the `watchJob` of a queue whose object `call` reaches. */
export function remoteWatchJob(
  call: (args: WatchArguments) => Promise<unknown>,
): (id: string, listener: JobListener) => Promise<Watch> {
  /** The jobs whose watch ran out or failed. Further watches would use up a long wait's requests. */
  const polled = new Set<string>();
  return (id, { endsOnly, onChange }) =>
    new Promise((resolve, reject) => {
      if (polled.has(id)) throw new RangeError(`Cannot watch job ${id} again. Poll it instead`);
      const closed = Promise.withResolvers<void>();
      let state: "beginning" | "open" | "closed" = "beginning";
      const close = async (): Promise<void> => {
        state = "closed";
        closed.resolve();
      };
      const report = async (): Promise<void> => {
        if (state === "open") onChange();
      };
      const untilClosed = (): Promise<void> => {
        if (state === "beginning") state = "open";
        resolve({ isPolling: () => state !== "open", close });
        return closed.promise;
      };
      void call([id, endsOnly, report, untilClosed])
        .catch(reject)
        .then(() => {
          if (state === "closed") return;
          polled.add(id);
          const wasOpen = state === "open";
          void close();
          // The caller may be in a long pause, because it relied on the watch.
          if (wasOpen) onChange();
        });
    });
}
