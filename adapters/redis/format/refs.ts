/**
 * Makes and reads the refs of jobs.
 *
 * A ref is `STATE-QUEUE-AT-HEAD`, such as `ready-1x2y3z--000000000007-1700000000000-0-0-1-t-mail`.
 *
 * - `QUEUE` is a hash of the queue's prefix. One script can give two queues a job with the same head.
 * - `AT` is the field of a dead letter, or the due time of a job in the key `delayed`. Otherwise it is empty.
 * - `HEAD` is the job's record up to its id. A retry or a redrive changes its place, and an expired lease its
 *   attempts. The place alone would not do, because a failover can set its counter back.
 *
 * @module
 */
import type { JobState } from "../../../src/broker.ts";
import { hashOf } from "../../kit/core.ts";

const HEAD = /^(?:\d+\|){3}[01]\|[012]\|[tbxTX]\|[!-{}~]+(?=\|)/;
const REF = /^(ready|delayed|held|dead)-\w+-(\d*)-((?:\w+-){6}|$)(.*)$/;

/**
 * Returns the ref of a stored job. A finished job and the pending job of a group have none. Nor has a
 * malformed record, until a claim has made it a dead letter.
 */
export function refOf(prefix: string, state: JobState, at: string, record: string): string | undefined {
  const head = HEAD.exec(record)?.[0] ?? "";
  const hasRef = state === "dead" || (head !== "" && state !== "done" && (state !== "delayed" || at !== ""));
  // Servers differ in how they print a score.
  const where = state === "dead" || at === "" ? at : Number(at);
  return hasRef ? `${state}-${hashOf(prefix)}-${where}-${head.replaceAll("|", "-")}` : undefined;
}

/** Returns the state, `AT` and `HEAD` as `REFS` takes them. Undefined if the text is no ref of this queue. */
export function readRef(prefix: string, ref: string): [JobState, string, string] | undefined {
  const [, state, at = "", fields = "", id = ""] = REF.exec(ref) ?? [];
  const head = fields.replaceAll("-", "|") + id;
  const isOwn = state !== undefined && refOf(prefix, state as JobState, at, `${head}|`) === ref;
  return isOwn ? [state as JobState, at, head] : undefined;
}
