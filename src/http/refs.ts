/**
 * The options with which a request names listed jobs.
 *
 * @module
 */
import * as v from "valibot";
import { MAX_REFS } from "../broker.ts";
import { placeOfRef } from "../job/refs.ts";
import { Refusal } from "./request.ts";

const REF_HELP = "the ref of a listed job";
export const REF = v.pipe(v.string(REF_HELP), v.minLength(1, REF_HELP));

const REFS_HELP = "a list of at most 1,000 refs of listed jobs";
export const REFS = v.pipe(v.array(REF, REFS_HELP), v.maxLength(MAX_REFS, REFS_HELP));

/** The most bytes of a request with refs. A ref can contain its job's id. */
export const MAX_REFS_BYTES: number = MAX_REFS * 512;

/**
 * Refuses `refs` of the wrong list or beside an option that selects jobs otherwise, and a `requestId` without
 * `refs`.
 *
 * @param list says where the route's refs must come from.
 */
export function assertRefsFit(
  list: "jobs" | "runs",
  {
    refs,
    requestId,
  }: { readonly refs?: readonly string[] | undefined; readonly requestId?: string | undefined },
  others: Readonly<Record<string, unknown>> = {},
): void {
  // A caller whose refs are undefined by mistake would change all jobs.
  if (refs === undefined && requestId !== undefined)
    throw new Refusal(400, "invalid-option", "Use requestId only with refs");
  const other = Object.keys(others).find((name) => others[name] !== undefined);
  if (refs !== undefined && other !== undefined)
    throw new Refusal(400, "invalid-option", `Use refs or ${other}, not both`);
  // Such a ref would count as stale, however often the caller lists its job again.
  if (refs?.some((ref) => (placeOfRef(ref) !== undefined) !== (list === "runs")))
    throw new Refusal(400, "invalid-option", `This route takes only the refs from a list of ${list}`);
}
