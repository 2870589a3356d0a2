/**
 * `watchJob` across a call to a queue's object. For a stream, the call returns a ticket for a WebSocket (see
 * `sockets.ts`). Otherwise it stays open, and the object calls the Worker's functions. That takes one
 * request instead of two, but cannot last.
 *
 * @module
 */
import type { BrokerQueue, JobListener, Watch } from "../../../../src/broker.ts";
import { ignoreRejection } from "../../../../src/util/async.ts";
import { JOB_CHANGED_MESSAGE, type ObjectSockets } from "./sockets.ts";

/** The longest life of an open call, in milliseconds. Cloudflare bills the object's time meanwhile. */
export const WATCH_MS = 30_000;

/** The arguments of the verb `watchJob`. The functions arrive as RPC stubs. */
export type WatchArguments = readonly [
  id: string,
  endsOnly: boolean,
  wantsTexts: boolean,
  onMessage: (message: string) => Promise<void>,
  /** Called when the watch has begun. Settles when the Worker has closed the watch, or is gone. */
  untilClosed: () => Promise<void>,
];

/** The Worker's end of a socket. */
export type WatchSocket = WebSocket & { accept(): void };

/** Runs in the object. Returns a ticket at once, or undefined when the watch has ended. */
export async function serveWatch(
  queue: BrokerQueue,
  sockets: ObjectSockets | undefined,
  [id, endsOnly, wantsTexts, onMessage, untilClosed]: WatchArguments,
): Promise<string | undefined> {
  const ticket = endsOnly ? undefined : sockets?.ticket(queue.name, id, wantsTexts);
  if (ticket !== undefined) return ticket;
  // A stub returns no real promise, and a listener must never throw.
  const send = (message: string): void => ignoreRejection((async () => await onMessage(message))());
  const onPublish = wantsTexts ? send : undefined;
  const watch = await queue.watchJob?.(id, {
    endsOnly,
    forMs: WATCH_MS,
    onChange: () => send(JOB_CHANGED_MESSAGE),
    onPublish,
  });
  const { promise: ended, resolve: end } = Promise.withResolvers<void>();
  const timer = setTimeout(end, WATCH_MS);
  untilClosed().then(end, end);
  await ended;
  clearTimeout(timer);
  await watch?.close();
  return undefined;
}

/** Runs in the Worker. Returns the `watchJob` of a queue whose object `call` and `connect` reach. */
export function remoteWatchJob(
  call: (args: WatchArguments) => Promise<unknown>,
  connect: (ticket: string) => Promise<WatchSocket>,
): (id: string, listener: JobListener) => Promise<Watch> {
  /** The watches whose call ran out or failed. Further ones would use up a long wait's requests. */
  const polled = new Set<string>();
  return (id, { endsOnly, forMs, onChange, onPublish }) =>
    new Promise((resolve, reject) => {
      const key = `${endsOnly} ${id}`;
      if (polled.has(key)) throw new RangeError(`Cannot watch job ${id} again. Poll it instead`);
      const closed = Promise.withResolvers<void>();
      let state: "beginning" | "open" | "closed" = "beginning";
      const close = async (): Promise<void> => {
        state = "closed";
        closed.resolve();
      };
      const onMessage = async (message: string): Promise<void> => {
        if (state !== "open") return;
        if (message === JOB_CHANGED_MESSAGE) onChange();
        else onPublish?.(message);
      };
      const untilClosed = (): Promise<void> => {
        if (state === "beginning") state = "open";
        resolve({ isPolling: () => state !== "open", close });
        return closed.promise;
      };
      const end = (): void => {
        const wasOpen = state === "open";
        void close();
        // The caller may be in a long pause, because it relied on the watch.
        if (wasOpen) onChange();
      };
      const listen = async (ticket: string): Promise<void> => {
        const socket = await connect(ticket);
        socket.addEventListener("message", ({ data }) => onMessage(data));
        socket.addEventListener("close", end);
        socket.addEventListener("error", end);
        socket.accept();
        // An open socket can outlive its invocation, if the caller forgets to close the watch.
        const timer = setTimeout(end, forMs);
        await untilClosed();
        clearTimeout(timer);
        socket.close(1000);
      };
      void call([id, endsOnly, onPublish !== undefined, onMessage, untilClosed])
        .catch(reject)
        .then((ticket) => {
          if (typeof ticket === "string") return listen(ticket).catch(reject);
          if (state !== "closed") polled.add(key);
          return end();
        });
    });
}
