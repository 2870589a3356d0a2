/**
 * The options of `createJobs` for the objects of `EDDY_DRAINS`. Every runtime checks them.
 *
 * @module
 */
import * as v from "valibot";
import type { WorkerDefinition } from "../../../src/define/worker.ts";
import { invalid, isRecord, oneOf, validateValue, whole } from "../../../src/util/validate.ts";

const REGIONS = [
  "wnam",
  "enam",
  "sam",
  "weur",
  "eeur",
  "apac",
  "apac-ne",
  "apac-se",
  "oc",
  "afr",
  "me",
] as const;
const PURPOSE = "for createJobs";

export interface ObjectOptions {
  /**
   * On Cloudflare Workers with `EDDY_DRAINS`, gives each of these queues up to so many objects of its own.
   * They divide its `concurrency`, and each has five connections. The other queues share one object.
   *
   * @example
   * ```ts
   * createJobs({ queues: [summaries, mails], objects: { summaries: 10 } });
   * ```
   */
  readonly objects?: Readonly<Record<string, number>> | undefined;
  /** Cloudflare's region for the objects of `EDDY_DRAINS`. Choose the broker's. Default: the first caller's. */
  readonly locationHint?: (typeof REGIONS)[number] | undefined;
}

export const OBJECT_FIELDS = {
  objects: v.optional(v.custom(isRecord, "numbers by queue name, such as { summaries: 10 }")),
  locationHint: v.optional(oneOf(REGIONS)),
};

/** Returns the option `objects` as a map. */
export function objectCounts(objects: ObjectOptions["objects"] = {}): ReadonlyMap<string, number> {
  const counts = new Map(Object.entries(objects));
  for (const [name, count] of counts) validateValue(`objects.${name}`, whole(1), count, PURPOSE);
  return counts;
}

/** @throws {InvalidOptionError} if a queue is unknown, or has more objects than slots. */
export function assertObjectsFit(counts: ReadonlyMap<string, number>, { queues }: WorkerDefinition): void {
  for (const [name, count] of counts) {
    const slots = queues.find(({ handler }) => handler.queue.name === name)?.options.concurrency ?? 0;
    if (count <= slots) continue;
    const why =
      slots === 0
        ? `no such queue has a handler here. Use one of ${queues.map(({ handler }) => handler.queue.name).join(", ")}`
        : `the objects divide the queue's concurrency, which is ${slots}. Raise that, or use fewer objects`;
    throw invalid(`objects.${name}`, count, PURPOSE, why);
  }
}
