/**
 * `POST /v1/queues/:queue/jobs`: enqueues one job, or one job for each line of NDJSON.
 *
 * @module
 */

import type { Context } from "hono";
import { Hono } from "hono/tiny";
import { isJobId } from "../../broker.ts";
import type { QueueDefinition } from "../../define/queue.ts";
import { BrokerError } from "../../errors.ts";
import { storedId } from "../../names.ts";
import { type AcceptedLine, ingestLines, lineId, type RejectedLine } from "../../producer/ndjson.ts";
import type { Producer } from "../../producer/producer.ts";
import { forCaller } from "../customers.ts";
import type { QueueRegistry } from "../registry.ts";
import {
  assertNoParameters,
  brokerRefusal,
  CHANGE_METHODS,
  chunksOf,
  JOB_OPTIONS_HELP,
  jobOptionsOf,
  Refusal,
  readLimited,
  refuseOption,
  refuseOtherMethods,
} from "../request.ts";

export interface EnqueueRouteOptions {
  readonly registry: QueueRegistry;
  readonly producer: Producer;
  /** The largest body of one job, in bytes. */
  readonly maxBodyBytes: number;
  /** The largest NDJSON request, in bytes. */
  readonly maxRequestBytes: number;
  /** The most lines of one NDJSON request. */
  readonly maxLines: number;
  /** Called if a request has added exactly one job, without a delay. */
  readonly onReadyJob?: (() => void) | undefined;
}

/** Returns the routes that enqueue jobs. */
export function enqueueRoutes(options: EnqueueRouteOptions): Hono {
  const routes = new Hono();
  routes.post("/queues/:queue/jobs", async (c) => {
    const queue = forCaller(c, options.registry.define(c.req.param("queue")));
    assertNoParameters(c, JOB_OPTIONS_HELP);
    if ((c.req.header("content-encoding") ?? "identity") !== "identity") {
      throw new Refusal(415, "encoded", "The body is compressed. Send it uncompressed");
    }
    return await (isNdjson(c) ? enqueueMany : enqueueOne)(c, queue, options).catch(refuseOption);
  });
  refuseOtherMethods(routes, "/queues/:queue/jobs", CHANGE_METHODS);
  return routes;
}

function isNdjson(c: Context): boolean {
  const type = c.req.header("content-type")?.split(";")[0]?.trim().toLowerCase();
  return type === "application/x-ndjson" || type === "application/ndjson";
}

async function enqueueOne(
  c: Context,
  queue: QueueDefinition,
  { producer, maxBodyBytes, onReadyJob }: EnqueueRouteOptions,
): Promise<Response> {
  const job = jobOptionsOf(c.req.raw.headers);
  const limits = await producer.limits(queue);
  const body = await readLimited(c.req.raw, Math.min(maxBodyBytes, limits.maxBodyBytes));
  const [enqueued] = await producer.enqueueRaw(queue, [{ body, ...job }]);
  if (!enqueued!.duplicate && !job.delay) onReadyJob?.();
  return c.json(enqueued!, enqueued!.duplicate ? 200 : 201);
}

async function enqueueMany(
  c: Context,
  queue: QueueDefinition,
  { producer, maxBodyBytes, maxRequestBytes, maxLines }: EnqueueRouteOptions,
): Promise<Response> {
  const { id: ids, ...job } = jobOptionsOf(c.req.raw.headers);
  if (ids !== undefined && !isJobId(storedId(lineId(ids, maxLines)))) {
    const message = "Invalid eddy-id: each line's number is added to it, which makes it too long. Shorten it";
    throw new Refusal(400, "invalid-option", message);
  }
  const accepted: AcceptedLine[] = [];
  const rejected: RejectedLine[] = [];
  let unsentFrom = 1;
  try {
    if (Number(c.req.header("content-length")) > maxRequestBytes) throw tooManyBytes(maxRequestBytes);
    const limits = await producer.limits(queue);
    const steps = ingestLines(limitedChunks(c.req.raw, maxRequestBytes), {
      producer,
      queue,
      maxBodyBytes: Math.min(maxBodyBytes, limits.maxBodyBytes),
      maxLines,
      ids,
      job,
    });
    for await (const step of steps) {
      for (const line of step.accepted) accepted.push(line);
      for (const line of step.rejected) rejected.push(line);
      if (step.failed !== undefined) {
        const { error, uncertain, unsentFrom } = step.failed;
        throw brokerRefusal(error, { uncertain, unsentFrom });
      }
      if (step.unreadFrom !== undefined) throw tooManyLines(maxLines, ids !== undefined);
      unsentFrom = 1 + Math.max(accepted.at(-1)?.line ?? 0, rejected.at(-1)?.line ?? 0);
    }
  } catch (error) {
    const refusal = error instanceof BrokerError ? brokerRefusal(error, { uncertain: [] }) : error;
    if (!(refusal instanceof Refusal)) throw refusal;
    // The lines before are in the queue, so the answer lists them.
    const data = { unsentFrom, ...refusal.data, accepted, rejected };
    throw new Refusal(refusal.status, refusal.code, refusal.message, data);
  }
  const status = rejected.length === 0 ? 200 : accepted.length === 0 ? 422 : 207;
  return c.json({ accepted, rejected, ...hint(queue, accepted, rejected) }, status);
}

/**
 * Helps when several jobs arrive on one line, which usually comes from a client that removed the line ends.
 */
function hint(
  queue: QueueDefinition,
  accepted: readonly AcceptedLine[],
  [first, second]: readonly RejectedLine[],
): { readonly hint?: string } {
  const isOneLine = accepted.length === 0 && second === undefined && first?.line === 1;
  if (!isOneLine || first.code !== "malformed" || queue.codec !== "json") return {};
  return { hint: "The request has only one line. With curl, use --data-binary, since -d removes line ends" };
}

async function* limitedChunks(request: Request, maxBytes: number): AsyncGenerator<Uint8Array> {
  let size = 0;
  for await (const chunk of chunksOf(request)) {
    size += chunk.byteLength;
    if (size > maxBytes) throw tooManyBytes(maxBytes);
    yield chunk;
  }
}

function tooManyBytes(maxBytes: number): Refusal {
  const message = `The request is larger than ${maxBytes} bytes. Send the lines in several requests`;
  return new Refusal(413, "too-large", message);
}

/** Lines of the next request are numbered from 1 again, so their ids would be those of the first lines. */
function tooManyLines(maxLines: number, isNamed: boolean): Refusal {
  const next = maxLines + 1;
  const message = `The first ${maxLines} lines were read, the most that one request may have. Send the rest, from line ${next} on, in another request${isNamed ? " with another eddy-id" : ""}`;
  return new Refusal(413, "too-large", message, { unsentFrom: next });
}
