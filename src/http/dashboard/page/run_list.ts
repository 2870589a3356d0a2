/**
 * Reads the list of runs, and keeps its filter in the address.
 *
 * @module
 */
import type { ListedRun, RunFilter, RunPage } from "../../../job/list/types.ts";
import { call } from "./api.ts";
import { linkTo, queryOf } from "./route.ts";

/** The API lists so many runs at a time. */
export const RUNS_PER_PAGE = 1_000;

/** Returns the filter in an address. The server checks its values. */
export function filterOf(query: URLSearchParams): RunFilter {
  const texts = ["queue", "state", "tag", "key", "step", "error"].map((name) => [name, query.get(name)]);
  const times = ["since", "until"].map((name) => [name, Number(query.get(name))]);
  return Object.fromEntries(
    [...texts, ...times, ["notUndone", query.has("notUndone")]].filter(([, value]) => value),
  );
}

export function linkToRuns(filter: RunFilter, cursor?: string): string {
  return linkTo(["runs"], { ...filter, cursor });
}

export function runsPath(filter: RunFilter, limit: number, cursor?: string): string {
  return `v1/runs${queryOf({ ...filter, limit, cursor })}`;
}

/** Reads a {@linkcode runsPath}. A page of the API may be short, so it goes on until the limit or the end. */
export async function readRuns(path: string, signal: AbortSignal): Promise<RunPage> {
  const query = new URLSearchParams(path.split("?")[1]);
  const limit = Number(query.get("limit"));
  const runs: ListedRun[] = [];
  for (;;) {
    const { cursor, runs: more } = await call<RunPage>("GET", `v1/runs?${query}`, undefined, signal);
    runs.push(...more);
    if (cursor === undefined || runs.length >= limit) return { runs, cursor };
    query.set("cursor", cursor);
    query.set("limit", String(limit - runs.length));
  }
}
