/**
 * The filter of a queue's list of jobs: in the address, in a request and in words.
 *
 * @module
 */
import type { JobState } from "../../../broker.ts";
import type { JobFilter, RetryFilter } from "../../../job/list/types.ts";
import { queuePath } from "./api.ts";
import { clock, visible, withoutName } from "./format.ts";
import { queryOf } from "./route.ts";

/** Returns the filter in an address. A pasted search often has a space at its end. */
export function jobFilterOf(query: URLSearchParams): JobFilter {
  const fields = { key: query.get("key"), error: query.get("error"), search: query.get("search")?.trim() };
  return Object.fromEntries(Object.entries(fields).filter(([, value]) => value));
}

/** The API lists the jobs of a key only from the oldest. */
export function isNewestFirst(state: JobState, { key }: JobFilter): boolean {
  return state === "dead" && key === undefined;
}

export function jobsPath(
  queue: string,
  state: JobState,
  filter: JobFilter,
  limit: number,
  bodyStart = false,
): string {
  const newest = isNewestFirst(state, filter) || undefined;
  return queuePath(queue, state) + queryOf({ ...filter, limit, newest, bodyStart: bodyStart || undefined });
}

/** Returns words such as `with the key “acme”`, or an empty text if all jobs match. */
export function filterText({ search, key, tag, step, error, since, until }: RetryFilter): string {
  const parts = [
    search && `“${search}”`,
    key && `the key “${key}”`,
    tag && `the tag “${tag}”`,
    step && `the step “${step}”`,
    error && `the error “${withoutName(error)}”`,
    since && `an enqueue from ${clock(since)} on`,
    until && `an enqueue before ${clock(until)}`,
  ].filter(Boolean);
  return parts.length === 0 ? "" : visible(`with ${parts.join(" and ")}`);
}
