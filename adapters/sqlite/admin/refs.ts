/**
 * Finds and changes jobs by their refs.
 *
 * @module
 */
import type { RefAction } from "../../../src/broker.ts";
import { ALL_STATES } from "../../kit/core.ts";
import { refOf } from "../tables/rows.ts";
import type { Tables } from "../tables/statements.ts";
import { cancelJob } from "./cancel.ts";
import { type FoundRow, jobAt } from "./find.ts";
import { runJobNow } from "./manage.ts";
import { BYTES_PER_SLICE } from "./slices.ts";

/** Returns the job that a ref still names, with its size. */
export function jobOfRef(
  tables: Tables,
  ref: string,
  now: number,
): (FoundRow & { readonly bytes: number }) | undefined {
  const seq = Number(/^\d{1,15}/.exec(ref)?.[0] ?? 0);
  const shown = tables.sql.shownBytes.get(seq, tables.queue);
  const job = shown && jobAt(tables, seq, ALL_STATES, now);
  return job && refOf(job.row, job.state) === ref ? { ...job, bytes: Number(shown.bytes) } : undefined;
}

/**
 * Changes the jobs of the first refs, until a slice is full. Returns the number of refs that it has read, and
 * the changed jobs as they were. Call within a transaction.
 */
export function changeRefs(
  tables: Tables,
  action: RefAction,
  refs: readonly string[],
  now: number,
): { readonly read: number; readonly jobs: readonly FoundRow[] } {
  const jobs: FoundRow[] = [];
  let [read, bytes] = [0, 0];
  for (const ref of refs) {
    if (bytes >= BYTES_PER_SLICE) break;
    read += 1;
    const job = jobOfRef(tables, ref, now);
    if (job === undefined) continue;
    bytes += job.bytes;
    if (action === "delete") cancelJob(tables, job, now);
    if (action === "delete" || runJobNow(tables, job, now)) jobs.push(job);
  }
  return { read, jobs };
}
