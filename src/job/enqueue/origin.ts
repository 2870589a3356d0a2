/**
 * Names the job that has enqueued a follow-up.
 *
 * @module
 */
import type { Delivery, JobRef } from "../../broker.ts";
import { ORIGIN_HEADER } from "../../define/checked.ts";
import { shownId } from "../../names.ts";

/** @param origin has the stored id. */
export function originMark({ queue, id }: JobRef): Delivery["headers"] {
  return { [ORIGIN_HEADER]: `${queue}|${id}` };
}

export function originOf({ headers }: Pick<Delivery, "headers">): { readonly enqueuedBy?: JobRef } {
  const [queue, id] = headers[ORIGIN_HEADER]?.split("|") ?? [];
  return queue && id ? { enqueuedBy: { queue, id: shownId(id) } } : {};
}
