/**
 * Reads and prints lists of runs.
 *
 * @module
 */

import type { ListedRun, RunFilter, RunPage } from "../../../src/job/list/types.ts";
import { FAILING, groupFailures } from "../../../src/job/list/types.ts";
import type { Io } from "../output/io.ts";
import { printable, printableJson, shellWord, shortened, shownMoment } from "../output/printable.ts";
import { table } from "../output/table.ts";
import type { Store } from "../store/with_store.ts";

/** The most runs that the HTTP API returns at once. */
const PAGE_LIMIT = 1_000;

export interface RunsContext {
  readonly store: Store;
  readonly io: Io;
  readonly json: boolean;
}

/** Yields pages until they have `limit` runs, or no cursor is left. A page may be short or empty. */
export async function* runPages(
  store: Store,
  filter: RunFilter,
  limit = Number.POSITIVE_INFINITY,
  start?: string,
): AsyncGenerator<RunPage> {
  let [left, cursor] = [limit, start];
  do {
    const page = await listPage(store, filter, { limit: Math.min(left, PAGE_LIMIT), cursor });
    yield page;
    left -= page.runs.length;
    cursor = page.cursor;
  } while (cursor !== undefined && left > 0);
}

async function listPage(
  { call, named }: Store,
  filter: RunFilter,
  page: { readonly limit: number; readonly cursor: string | undefined },
): Promise<RunPage> {
  // The API filters by one queue only. Several are picked here.
  const fields = Object.entries({ ...filter, ...page, queue: named.length === 1 ? named[0] : undefined });
  const query = new URLSearchParams(
    fields.flatMap(([name, value]) => (value === undefined ? [] : [[name, String(value)]])),
  );
  const { runs, cursor } = await call<RunPage>(`/runs?${query}`, { expects: "runs" });
  return { runs: runs.filter(({ queue }) => named.length === 0 || named.includes(queue)), cursor };
}

export async function printRuns(
  { store, io, json }: RunsContext,
  filter: RunFilter,
  limit: number,
  start: string | undefined,
): Promise<void> {
  const runs: ListedRun[] = [];
  let cursor: string | undefined;
  for await (const page of runPages(store, filter, limit, start)) {
    runs.push(...page.runs);
    cursor = page.cursor;
  }
  if (json) return io.out(printableJson({ runs, cursor }));
  const rows = runs.map(({ queue, id, state, enqueuedAt, key, tags, step, error, notUndone }) => [
    ...[shownMoment(enqueuedAt), queue, id, state, key, tags.join(" "), step],
    error && shortened(error.split("\n", 1)[0] as string),
    notUndone?.step,
  ]);
  printTable(io, ["enqueued", "queue", "id", "state", "key", "tags", "step", "error", "not undone"], rows);
  if (cursor !== undefined) io.err(printable(`More runs may match. Add --cursor ${shellWord(cursor)}`));
}

export async function printFailures({ store, io, json }: RunsContext, filter: RunFilter): Promise<void> {
  const runs: ListedRun[] = [];
  for (const state of filter.state ? [filter.state] : FAILING)
    for await (const page of runPages(store, { ...filter, state })) runs.push(...page.runs);
  const groups = groupFailures(runs);
  if (json) return io.out(printableJson(groups));
  // The error is not shortened, so that it can be passed to --error.
  const rows = groups.map(({ count, queue, state, step, error }) => [count, queue, state, step, error]);
  printTable(io, ["runs", "queue", "state", "step", "error"], rows);
}

/** Leaves out the columns that are empty. */
function printTable(io: Io, head: readonly string[], rows: (string | number | undefined)[][]): void {
  const isUsed = (_: unknown, column: number) => rows.some((row) => row[column]);
  const cells = rows.map((row) =>
    row.filter(isUsed).map((cell = "") => (typeof cell === "string" ? printable(cell) : cell)),
  );
  for (const line of rows.length === 0 ? ["No runs match"] : table(head.filter(isUsed), cells)) io.out(line);
}
