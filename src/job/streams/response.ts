/**
 * Answers the request of an `EventSource` with one job's events.
 *
 * @module
 */

import { type Broker, isFullQueue } from "../../broker.ts";
import type { QueueName } from "../../define/enqueue_options.ts";
import { queue as defineQueue } from "../../define/queue.ts";
import { notSupported } from "../../errors.ts";
import type { LogSink } from "../../log.ts";
import type { Platform } from "../../platform.ts";
import { queryOf } from "../../util/query.ts";
import { forCustomer } from "../customers.ts";
import { endsOf } from "../ends/job_ends.ts";
import { LAST_ID } from "./events.ts";
import { follow } from "./follow.ts";
import { queueOf, readToken, type StreamSigner } from "./token.ts";

export interface StreamOptions extends StreamSigner {
  /** Has to stay open until the response's body has ended. */
  readonly broker: Broker;
  readonly platform: Platform;
  /** Ends the response when the process stops. The browser then connects again. */
  readonly stopping?: AbortSignal | undefined;
  /** Receives broker errors. Default: the platform's log. */
  readonly log?: LogSink | undefined;
  /** @internal Returns the app's queue of a name. A stream then need not ask whether that has `keepDone`. */
  readonly ownQueue?: ((name: string) => QueueName | undefined) | undefined;
}

const METHODS: readonly string[] = ["GET", "HEAD", "OPTIONS"];
/** Any origin may read, because the token is the only credential. */
const HEADERS = { "Access-Control-Allow-Origin": "*", "Cache-Control": "no-store, no-transform" };

/**
 * Returns the server-sent events of the job that the parameter `token` names. The request's path is ignored.
 *
 * @throws {InvalidOptionError} when the secret is missing.
 */
export async function streamResponse(options: StreamOptions, request: Request): Promise<Response> {
  const { broker, platform, secret, stopping, log = platform.log } = options;
  if (request.method === "OPTIONS") return noContent({ "Access-Control-Allow-Headers": "*" });
  if (!METHODS.includes(request.method)) {
    const error = "This path does not support the method. Use GET";
    return refusal(405, { error, code: "wrong-method", allow: METHODS }, { Allow: METHODS.join(", ") });
  }
  const parameters = queryOf(request);
  const signed = await readToken(secret, parameters.get("token") ?? "");
  const grant = signed?.partition === options.partition ? signed : undefined;
  if (grant === undefined || grant.expiresAt <= platform.wallNow()) {
    const fault = grant === undefined ? "is missing or wrong" : "has expired";
    const error = `The stream token ${fault}. Send a new one as the parameter token`;
    return refusal(401, { error, code: "unauthorized" }, { "WWW-Authenticate": "Bearer" });
  }
  const lastEventId = request.headers.get("last-event-id") ?? "";
  // This status tells an EventSource not to connect again.
  if (lastEventId === LAST_ID) return noContent();
  const queue = queueOf(broker, grant);
  if (!isFullQueue(queue))
    return refusal(501, { error: notSupported(broker, "streams").message, code: "not-supported" });
  // By default nginx collects a response before it passes it on.
  const headers = { ...HEADERS, "Content-Type": "text/event-stream", "X-Accel-Buffering": "no" };
  if (request.method === "HEAD") return new Response(null, { headers });
  const cancelled = new AbortController();
  // When the reader hangs up, some servers cancel the body, and others abort the request.
  const signal = AbortSignal.any([cancelled.signal, request.signal, ...(stopping ? [stopping] : [])]);
  const sendsEdits = parameters.has("edits");
  const definition = options.ownQueue?.(grant.queue) ?? defineQueue(grant.queue);
  const ends = endsOf(forCustomer(definition, grant.customer), queue, platform);
  const texts = follow({ broker, platform, queue, ends, grant, lastEventId, sendsEdits, log, signal });
  return new Response(bodyOf(texts, cancelled), { headers });
}

function bodyOf(texts: AsyncGenerator<string, void>, cancelled: AbortController): ReadableStream<Uint8Array> {
  const encoder = new TextEncoder();
  return new ReadableStream({
    async pull(controller) {
      const next = await texts.next();
      if (cancelled.signal.aborted) return;
      if (next.done) controller.close();
      else controller.enqueue(encoder.encode(next.value));
    },
    cancel: () => cancelled.abort(),
  });
}

function noContent(headers: Record<string, string> = {}): Response {
  return new Response(null, { status: 204, headers: { ...HEADERS, ...headers } });
}

function refusal(status: number, body: object, headers: Record<string, string> = {}): Response {
  return Response.json(body, { status, headers: { ...HEADERS, ...headers } });
}
