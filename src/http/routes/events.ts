/**
 * `GET /v1/events`: the events of the worker beside the app, as server-sent events.
 *
 * @module
 */
import { Hono } from "hono/tiny";
import * as v from "valibot";
import { NotSupportedError } from "../../errors.ts";
import type { Platform } from "../../platform.ts";
import { options } from "../../util/validate.ts";
import type { EddyEvent } from "../../worker/events.ts";
import type { RunningWorker } from "../../worker/worker.ts";
import { type Access, accessOf, forReaders } from "../auth.ts";
import type { QueueRegistry } from "../registry.ts";
import { parametersOf, READ_METHODS, refuseOtherMethods } from "../request.ts";

/** Servers and proxies cut connections that are silent. Most wait for a minute. */
const KEEP_ALIVE_MS = 15_000;
/** The most bytes that wait for a slow reader. */
const MAX_WAITING_BYTES = 262_144;
/** Events are sent together, because each write to each reader takes time from the worker's jobs. */
const COLLECT_MS = 50;
/** But so many characters are sent at once. */
const MAX_COLLECTED = 65_536;

const TYPES: Readonly<Record<EddyEvent["type"], true>> = {
  claimed: true,
  started: true,
  finished: true,
  runError: true,
  settled: true,
  lost: true,
  cancelled: true,
  expired: true,
  renewed: true,
  brokerError: true,
  refused: true,
  idle: true,
  woken: true,
  lastChance: true,
  blocked: true,
  abandoned: true,
  stopping: true,
  stopped: true,
};

const TYPE_NAMES = Object.keys(TYPES);
const TYPES_HELP = `types with commas between them, of ${TYPE_NAMES.join(", ")}`;
const ANY_TYPE = `(${TYPE_NAMES.join("|")})`;
export const EVENTS_PARAMETERS = options({
  queue: v.optional(v.string("a queue's name")),
  types: v.optional(
    v.pipe(v.string(TYPES_HELP), v.regex(new RegExp(`^${ANY_TYPE}(,${ANY_TYPE})*$`), TYPES_HELP)),
  ),
});

/** Responds with the wanted events. Returns undefined if the worker has stopped. */
export type EventResponder = (
  request: Request,
  filters: v.InferOutput<typeof EVENTS_PARAMETERS>,
  access: Access,
) => Response | undefined;

/** Returns the route for events. `respond` is undefined if no worker runs beside the app. */
export function eventRoute(registry: QueueRegistry, respond: EventResponder | undefined): Hono {
  const routes = new Hono();
  routes.get("/events", (c) => {
    const filters = parametersOf(c, EVENTS_PARAMETERS);
    if (filters.queue !== undefined) registry.define(filters.queue);
    const response = respond?.(c.req.raw, filters, accessOf(c));
    if (response !== undefined) return response;
    throw new NotSupportedError("No worker runs beside this app, so there are no events");
  });
  refuseOtherMethods(routes, "/events", READ_METHODS);
  return routes;
}

/** The worker has no listener while nobody reads. */
export function eventResponder(worker: RunningWorker, platform: Platform): EventResponder {
  let isRunning = true;
  const stopped = () => {
    isRunning = false;
  };
  worker.done.then(stopped, stopped);
  const texts = { full: eventTexts(), read: eventTexts(forReaders) };
  return (request, { queue, types }, access) => {
    const textOf = texts[access];
    if (!isRunning) return undefined;
    const wanted = types?.split(",");
    const isWanted = (event: EddyEvent) =>
      (wanted === undefined || wanted.includes(event.type)) &&
      (queue === undefined || !("queue" in event) || event.queue === queue);
    // Nobody reads or ends the body of a HEAD request.
    const isRead = request.method !== "HEAD";
    const body = isRead ? eventStream({ worker, platform, isWanted, textOf, gone: request.signal }) : null;
    const headers = {
      "Content-Type": "text/event-stream",
      // A proxy that compresses the events would hold them back.
      "Cache-Control": "no-store, no-transform",
      // By default nginx collects a response before it passes it on.
      "X-Accel-Buffering": "no",
    };
    return new Response(body, { headers });
  };
}

interface EventStreamOptions {
  readonly worker: RunningWorker;
  readonly platform: Platform;
  readonly isWanted: (event: EddyEvent) => boolean;
  readonly textOf: (event: EddyEvent) => string;
  /** Is aborted when the reader hangs up. Not every server cancels the stream then. */
  readonly gone: AbortSignal;
}

/**
 * Returns events as a stream that ends with the worker. A reader that is too slow loses events. Once it has
 * read the others, it gets one event `missed` with the number of the lost ones.
 */
function eventStream(options: EventStreamOptions): ReadableStream<Uint8Array> {
  const { worker, platform, isWanted, textOf, gone } = options;
  const encoder = new TextEncoder();
  /** The events that were not sent yet. */
  let collected = "";
  let missed = 0;
  let leave = () => {};
  let cancelSending = () => {};
  const send = (controller: ReadableStreamDefaultController<Uint8Array>) => {
    cancelSending();
    const text = missed === 0 ? collected : collected + message("missed", missed);
    collected = "";
    missed = 0;
    if (text !== "") controller.enqueue(encoder.encode(text));
  };
  return new ReadableStream<Uint8Array>(
    {
      start(controller) {
        const hasRoom = () => missed === 0 && (controller.desiredSize ?? 0) > collected.length;
        const forget = worker.on((event) => {
          if (isWanted(event)) {
            if (!hasRoom()) missed += 1;
            else {
              if (collected === "") cancelSending = platform.setTimer(COLLECT_MS, () => send(controller));
              collected += textOf(event);
              if (collected.length >= MAX_COLLECTED) send(controller);
            }
          }
          if (event.type !== "stopped") return;
          leave();
          send(controller);
          controller.close();
        });
        let cancelTimer = () => {};
        const keepAlive = () => {
          if (hasRoom()) controller.enqueue(encoder.encode(":\n\n"));
          cancelTimer = platform.setTimer(KEEP_ALIVE_MS, keepAlive);
        };
        leave = () => {
          forget();
          cancelTimer();
          cancelSending();
          gone.removeEventListener("abort", leave);
        };
        // The first comment shows the reader that the stream is open.
        keepAlive();
        gone.addEventListener("abort", leave);
        if (gone.aborted) leave();
      },
      pull(controller) {
        if (missed > 0 && controller.desiredSize === MAX_WAITING_BYTES) send(controller);
      },
      cancel: () => leave(),
    },
    new ByteLengthQueuingStrategy({ highWaterMark: MAX_WAITING_BYTES }),
  );
}

/** Returns a function that writes an event as a message. All its callers get the same text. */
function eventTexts(replacer?: typeof forReaders): (event: EddyEvent) => string {
  let last: EddyEvent | undefined;
  let text = "";
  return (event) => {
    if (event !== last) text = message(event.type, plain(event), replacer);
    last = event;
    return text;
  };
}

function message(type: string, data: unknown, replacer?: typeof forReaders): string {
  return `event: ${type}\ndata: ${JSON.stringify(data, replacer)}\n\n`;
}

/** Returns an event with its error as a plain object. Other fields of errors may hold credentials. */
function plain(event: EddyEvent): object {
  if (!("error" in event) || event.error === undefined) return event;
  const { name, message, stack } = event.error;
  return { ...event, error: { name, message, stack } };
}
