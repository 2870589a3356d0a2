/**
 * The job that the option `onFailure` enqueues. The verdict that ends the failed job carries it.
 *
 * @module
 */
import type { Delivery, RawBody, Verdict } from "../../broker.ts";
import { byteLength, type Codec, readBody, toJson, toText } from "../../define/body.ts";
import type { FailedJob } from "../../define/failed_job.ts";
import { isTextTooDeep } from "../../define/json.ts";
import { shownId } from "../../names.ts";
import { inheritedFrom, storedHeaders } from "../enqueue/headers.ts";
import { marksIn } from "../key_marks.ts";
import type { JobContext } from "./job_context.ts";

/** The verdicts of a whole claim can share a request, each with its copy of a body. */
const MAX_COPIED_BYTES = 64_000;

export function withFailureJob<V extends Verdict>(
  verdict: V,
  { options, queue, platform, maxBodyBytes }: JobContext,
  delivery: Delivery,
  failure: Omit<FailedJob, "queue" | "id" | "key" | "at" | "body">,
): V {
  const { onFailure } = options;
  if (onFailure === undefined) return verdict;
  const { id, key } = delivery;
  const at = Math.floor(platform.wallNow());
  const failed: FailedJob = { queue: queue.name, id: shownId(id), key: key && shownId(key), at, ...failure };
  const plain = toJson(failed);
  const json = jsonOfBody(queue.codec, delivery.body);
  // The stored text is inserted as it is, because parsing would round large numbers.
  const whole = json && `${plain.slice(0, -1)},"body":${json}}`;
  const job = {
    id: platform.randomId(),
    body: whole && byteLength(whole) <= maxBodyBytes && !isTextTooDeep(whole) ? whole : plain,
    headers: storedHeaders(inheritedFrom(delivery, options) ?? {}, "for a failure job"),
    priority: "normal",
    delayMs: 0,
    // On NATS, a job without a key or an id of its own has no record, so an erase could not delete it.
    dedupe: key !== undefined || marksIn(id).length > 0,
  } as const;
  const followUp = { queue: onFailure.name, job, dedupeWindowMs: onFailure.dedupeWindowMs };
  return { ...verdict, enqueue: [...(verdict.enqueue ?? []), followUp] };
}

/** Returns undefined if the body is too large to copy, or is neither JSON nor text. */
function jsonOfBody(codec: Codec, body: RawBody): string | undefined {
  if (codec === "bytes" || byteLength(body) > MAX_COPIED_BYTES) return undefined;
  if ("fault" in readBody({ codec, schema: undefined }, body)) return undefined;
  return codec === "json" ? toText(body) : JSON.stringify(toText(body));
}
