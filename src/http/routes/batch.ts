/**
 * `POST /v1/queues/:queue/batch`: enqueues jobs that have options of their own. The client (`eddy/client`)
 * uses it.
 *
 * @module
 */

import { Hono } from "hono/tiny";
import * as v from "valibot";
import type { RawBody } from "../../broker.ts";
import { byteLength, encodeBody, malformed } from "../../define/body.ts";
import type { QueueDefinition } from "../../define/queue.ts";
import { InvalidBodyError, TooLargeError } from "../../errors.ts";
import { JOB_OPTIONS } from "../../job/enqueue/new_jobs.ts";
import { RefusedJobsError, TAKEN_ID_CURE, whatIsStored } from "../../producer/taken_ids.ts";
import { fromBase64 } from "../../util/base64.ts";
import { options } from "../../util/validate.ts";
import { forCaller } from "../customers.ts";
import {
  assertNoParameters,
  CHANGE_METHODS,
  parsedOptions,
  Refusal,
  readLimited,
  refuseOption,
  refuseOtherMethods,
} from "../request.ts";
import { REQUEST_ID } from "../request_id.ts";
import { timedOptions } from "../times.ts";
import { assertBatchSize, bodyTooLarge } from "./batch_size.ts";
import type { EnqueueRouteOptions } from "./enqueue.ts";

const JOB = timedOptions({
  body: v.optional(v.unknown()),
  bodyBase64: v.optional(v.pipe(v.string("base64"), v.base64("base64"))),
  ...JOB_OPTIONS,
});
export const BATCH_OPTIONS = options({
  requestId: REQUEST_ID,
  jobs: v.array(JOB, "a list of jobs"),
});

/**
 * Returns the route. If one job is invalid, none is enqueued. A request that is repeated with its `requestId`
 * adds nothing, and returns the same.
 */
export function batchRoute({
  registry,
  producer,
  maxBodyBytes,
  maxRequestBytes,
  maxLines,
  onReadyJob,
}: EnqueueRouteOptions): Hono {
  const routes = new Hono();
  routes.post("/queues/:queue/batch", async (c) => {
    assertNoParameters(c, "The jobs and their options are JSON in the request's body");
    const queue = forCaller(c, registry.define(c.req.param("queue")));
    const json = await readLimited(c.req.raw, maxRequestBytes);
    assertBatchSize(json, maxLines, maxBodyBytes);
    const { requestId, jobs } = parsedOptions(json, BATCH_OPTIONS);
    try {
      const raw = jobs.map(({ body, bodyBase64, ...job }, index) => ({
        ...job,
        body: bodyBase64 === undefined ? storedBodyOf(queue, index, body) : fromBase64(bodyBase64),
      }));
      const large = raw.findIndex(({ body }) => byteLength(body) > maxBodyBytes);
      if (large >= 0) throw bodyTooLarge(large, maxBodyBytes);
      const enqueued = await producer.enqueueRaw(queue, raw, requestId);
      // The client sends a single job here too.
      if (jobs.length === 1 && !enqueued[0]?.duplicate && !jobs[0]?.delay) onReadyJob?.();
      return c.json({ jobs: enqueued });
    } catch (error) {
      if (error instanceof InvalidBodyError) {
        throw new Refusal(422, error.code, `Job ${error.index}: ${error.reason}`, { index: error.index });
      }
      if (error instanceof RefusedJobsError) {
        const { indexes, others } = error;
        const why = `Job ${indexes.join(", ")}: a job of another key has its id`;
        const message = `${why}. ${whatIsStored(others)}. ${TAKEN_ID_CURE}`;
        throw new Refusal(409, error.code, message, { indexes, others });
      }
      return refuseOption(error);
    }
  });
  refuseOtherMethods(routes, "/queues/:queue/batch", CHANGE_METHODS);
  return routes;
}

/** Returns a body as the queue stores it. */
export function storedBodyOf({ name, codec }: QueueDefinition, index: number, body: unknown): RawBody {
  try {
    return encodeBody(codec, body);
  } catch (error) {
    if (error instanceof TooLargeError) throw error;
    const { reason, issues } = malformed(error);
    throw new InvalidBodyError(name, index, reason, issues);
  }
}
