/**
 * Renames a job whose id another key holds, if no caller can get an error for it.
 *
 * @module
 */
import type { NewJob } from "../../broker.ts";
import { TAKEN_HEADER } from "../../define/checked.ts";
import { hashOf } from "../../util/hash.ts";

/** True if both keys are known, and differ. */
export function isOtherKey(one: string | null | undefined, other: string | null | undefined): boolean {
  return Boolean(one && other) && one !== other;
}

/**
 * Returns the job to add in place of one whose id another key holds. A worker makes it a dead letter.
 *
 * Its id differs, so that lookups and cancels still find the holder. That id follows from the job, so that a
 * repeated write adds it once.
 */
export function withoutTakenId(job: NewJob): NewJob {
  const { unique: _unique, ...rest } = job;
  const { id, key, body, headers } = job;
  const bytes = typeof body === "string" ? new TextEncoder().encode(body) : body;
  return {
    ...rest,
    id: `taken-${hashOf(`${id}|${key}`, bytes)}`,
    headers: { ...headers, [TAKEN_HEADER]: id },
    delayMs: 0,
    // Its records would put it into the list of runs under the holder's id.
    ...(job.records && { records: [] }),
  };
}
