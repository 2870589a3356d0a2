/**
 * Searches ready jobs, delayed jobs and dead letters for a text. There may be a million of them, and no index
 * helps. So they are read in parts, and the process does other work in between.
 *
 * @module
 */
import type { JobState, PeekedJob, PeekOptions } from "../../../src/broker.ts";
import { elapse } from "../connection/busy_wait.ts";
import type { SqlStatement } from "../connection/driver.ts";
import { wantedOf } from "../tables/rows.ts";
import type { Statements, Tables } from "../tables/statements.ts";
import { peekedJobOf } from "./inspect.ts";

/** The number of jobs in a part. Reading them takes about 5 ms. */
const ROWS_PER_PART = 5_000;

const FIRST = Number.MIN_SAFE_INTEGER;
const LAST = Number.MAX_SAFE_INTEGER;
/** Sorts after all keys. */
const LAST_KEY = "\u007f";

/** A state whose jobs may be many. */
type LongState = "ready" | "delayed" | "dead";

type Place = number | string;

/** The jobs of an index from one place, which is not included, to another one. */
interface Range {
  readonly border: SqlStatement;
  readonly search: SqlStatement;
  /** The first values that both statements need after the queue. */
  readonly where?: readonly number[];
  readonly from: Place;
  readonly to: Place;
  readonly isReversed?: boolean;
}

/** Runs `fn`, which only reads. */
type Read = <T>(fn: (tables: Tables, now: number) => T) => Promise<T>;

/** True if {@linkcode searchJobs} is needed for a peek. */
export function isSearch(state: JobState, { search = "", newestFirst }: PeekOptions): state is LongState {
  return state === "dead"
    ? search !== "" || newestFirst === true
    : search !== "" && (state === "ready" || state === "delayed");
}

/** Returns up to `limit` jobs that match the search, in the order of a peek. */
export async function searchJobs(
  read: Read,
  state: LongState,
  limit: number,
  { search = "", newestFirst = false, withBodies = true, bodyBytes, isKey }: PeekOptions,
): Promise<PeekedJob[]> {
  const found: PeekedJob[] = [];
  const ranges = await read(({ sql }, now) => rangesOf(sql, state, newestFirst, now));
  for (const { border, search: matching, where = [], isReversed, ...range } of ranges) {
    let { from, to } = range;
    for (let isMore = true; isMore && found.length < limit;) {
      isMore = await read((tables) => {
        const { queue } = tables;
        const end = border.get(queue, ...where, from, to, ROWS_PER_PART)?.place as Place | undefined;
        const part = isReversed ? [end ?? from, to] : [from, end ?? to];
        const rows = matching.all(queue, ...where, ...part, ...wantedOf(search, isKey), limit - found.length);
        for (const row of rows) found.push(peekedJobOf(tables, { state, row }, withBodies, bodyBytes));
        if (isReversed) to = end ?? from;
        else from = end ?? to;
        return end !== undefined;
      });
      if (isMore) await elapse(0);
    }
  }
  return found;
}

function rangesOf(sql: Statements, state: LongState, newestFirst: boolean, now: number): Range[] {
  const delayed = { border: sql.delayedBorder, search: sql.searchDelayed };
  const all = { from: FIRST, to: LAST };
  switch (state) {
    case "ready":
      return [
        ...[0, 1, 2].map((level) => ({
          border: sql.readyBorder,
          search: sql.searchReady,
          where: [level],
          ...all,
        })),
        { ...delayed, from: FIRST, to: now },
        { border: sql.waitingBorder, search: sql.searchWaiting, from: "", to: LAST_KEY },
      ];
    case "delayed":
      return [{ ...delayed, from: now, to: LAST }];
    case "dead":
      return newestFirst
        ? [{ border: sql.newestDeadBorder, search: sql.searchNewestDead, ...all, isReversed: true }]
        : [{ border: sql.deadBorder, search: sql.searchDead, ...all }];
  }
}
