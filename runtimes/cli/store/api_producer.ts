/**
 * Enqueues jobs through the HTTP API.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import type { Enqueued } from "../../../src/broker.ts";
import type { EnqueueOptions } from "../../../src/define/enqueue_options.ts";
import { EnqueueError, InvalidBodyError } from "../../../src/errors.ts";
import type { Producer } from "../../../src/producer/producer.ts";
import { RefusedJobsError } from "../../../src/producer/taken_ids.ts";
import { CommandError } from "../input/flags.ts";
import { type Api, ApiError, request } from "./api.ts";

/** Only the API knows the queue's schema. If a body does not fit, no job of that call is enqueued. */
export function apiProducer(api: Api): Pick<Producer, "enqueueRaw"> {
  return {
    async enqueueRaw({ name }, given) {
      if (given.length === 0) return [];
      // Parsed and written again, a body would lose the digits of large numbers.
      const jobs = given.map(({ body, ...job }) => ({
        ...job,
        bodyBase64: Buffer.from(body).toString("base64"),
      }));
      try {
        const path = `/queues/${name}/batch`;
        return (await request<{ jobs: Enqueued[] }>(api, path, { expects: "jobs", body: { jobs } })).jobs;
      } catch (error) {
        throw error instanceof CommandError ? producerError(error, name, given) : error;
      }
    },
  };
}

/** Returns the error that a producer would have thrown. */
function producerError(
  error: CommandError,
  queue: string,
  sent: readonly Pick<EnqueueOptions, "id">[],
): Error {
  if (!(error instanceof ApiError) || error.status >= 500)
    return new EnqueueError(error.message, 0, sent.length, { cause: error });
  const { index, indexes, others, error: reason } = error.reply;
  if (Array.isArray(indexes)) {
    const ids = indexes.map((one) => String(sent[one]?.id));
    return new RefusedJobsError(queue, ids, indexes, others as Enqueued[]);
  }
  if (typeof index !== "number") return new EnqueueError(error.message, 0, 0, { cause: error });
  return new InvalidBodyError(queue, index, String(reason).replace(/^Job \d+: /, ""), []);
}
