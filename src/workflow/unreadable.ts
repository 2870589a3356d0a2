/**
 * Runs whose journal cannot be replayed. One with a gap is blocked until a person lets it go on from there,
 * because its lost steps may be older than their services remember idempotency keys.
 *
 * @module
 */
import { ANY_SIGNAL, type Verdict } from "../broker.ts";
import type { NotUndone } from "../define/failed_job.ts";
import type { UnreadableJournalError } from "../job/journal_faults.ts";
import type { JournalEntry } from "../job/saved_run.ts";
import { Journal } from "./journal/journal.ts";
import { newControls } from "./journal/signals.ts";
import { beginning, seedOf } from "./keys.ts";
import { blocked, type Conclusion, goingOn, type RunState, setStatus, suspended } from "./suspension.ts";

/** As after a restart, the run names this work only if it does not end as done. */
const LOST_CALLS: NotUndone = { step: "lost calls", reason: "restarted" };

/** Concludes the delivery. */
export function unreadable(run: RunState, { intact, rest, reason }: UnreadableJournalError): Conclusion {
  if (intact !== undefined && isAskedToGoOn(run, intact))
    return goingOn((last) => repaired(last, intact, haltAfterGap(last, rest)));
  const wait = { names: [ANY_SIGNAL], seen: run.signals.length, children: [], keepsChildren: true };
  return blocked(run, reason, (_, delayMs) => ({ kind: "retry", delayMs, isFree: true, wait }));
}

function isAskedToGoOn({ text, signals }: RunState, intact: readonly JournalEntry[]): boolean {
  const { status, restart } = text.fields;
  const journal = new Journal(intact);
  // A redrive brings no signal, and neither does the restart of a run that had ended.
  if (status === "failed" || (restart !== undefined && !journal.controls.has(restart.id))) return true;
  return newControls(journal, signals).some(({ action }) => action !== "pause" && action !== "now");
}

/** A run that may have undone steps must not go on as if their work were still there. */
function haltAfterGap(
  { text, now }: RunState,
  rest: UnreadableJournalError["rest"],
): JournalEntry | undefined {
  const { status, reason, hasFailedUndo, failure } = text.fields;
  if (status === "failed" && !reason && !hasFailedUndo) return undefined;
  const last = rest.findLast((entry) => entry?.type === "halt" || entry?.type === "rewind");
  if (last?.type === "halt") return last;
  const error = status === "failed" ? failure?.error : undefined;
  return error && { type: "halt", at: now, reason: "failed", error };
}

/** Stores the entries before the gap as the whole journal. The next delivery carries out the request. */
function repaired(run: RunState, intact: readonly JournalEntry[], halt: JournalEntry | undefined): Verdict {
  const { context, delivery, text, now } = run;
  const [first = beginning(now, seedOf(context.queue.name, delivery)), ...rest] = intact;
  const journal = new Journal([], (entry) => text.add(entry));
  text.truncate();
  text.set({ run: text.fields.run ?? context.platform.randomId(), listed: 0 });
  setStatus(text, "running");
  journal.add(
    first.type === "begin" ? { ...first, notUndone: [...(first.notUndone ?? []), LOST_CALLS] } : first,
  );
  // One request carries them all, so the steps behind about a megabyte repeat too.
  for (const entry of rest) if (!text.isFull) journal.add(entry);
  if (halt !== undefined) journal.add(halt);
  return suspended({ ...run, journal }, now, []);
}
