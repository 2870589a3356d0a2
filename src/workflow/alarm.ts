/**
 * Lets a run past its queue's rates once it has to end. That takes an urgent signal. A cancel is one. For a
 * deadline or a failure, the run leaves a due record, because no rate holds those back. A worker then sends it.
 *
 * @module
 */
import { type FullQueue, type QueueRecord, type Signal, URGENT } from "../broker.ts";
import type { JobContext } from "../job/running/job_context.ts";
import { hasRate } from "../port/rules.ts";
import type { Send } from "../util/async.ts";
import { hashOf } from "../util/hash.ts";
import type { Journal } from "./journal/journal.ts";
import { ALARM } from "./journal/signals.ts";
import type { RunText } from "./text.ts";

export const ALARM_PREFIX = "alarm:";

interface AlarmedRun {
  readonly context: JobContext;
  readonly delivery: { readonly id: string };
  readonly journal: Journal;
  readonly text: RunText;
  readonly signals: readonly Signal[];
  readonly workflow: { readonly deadlineMs: number | undefined };
  readonly now: number;
}

/** Writes or deletes the run's record. Returns the names of the signals that the run must keep. */
export function setAlarm({
  context,
  delivery: { id },
  journal,
  text,
  signals,
  workflow: { deadlineMs },
  now,
}: AlarmedRun): string[] {
  if (!hasRate(context.options.settings.rules)) return [];
  const record = {
    name: `${ALARM_PREFIX}${id.slice(0, 180)}:${hashOf(id)}`,
    version: context.platform.randomId(),
  };
  const dueInMs = journal.halt ? 0 : Math.max(0, Math.ceil(journal.since + (deadlineMs ?? Infinity) - now));
  const kept = signals.flatMap(([name, value]) => (dueInMs === 0 && value.startsWith(URGENT) ? name : []));
  if (dueInMs === Infinity) return [];
  if (journal.isFinished) text.put({ ...record, value: undefined });
  else if (kept.length === 0) text.put({ ...record, value: id, dueInMs });
  return kept;
}

/** Signals the run of a due record, and deletes that. Returns false after a conflict. */
export async function ring(
  queue: FullQueue,
  send: Send,
  { name, version, value }: QueueRecord,
): Promise<boolean> {
  await send("signal", () => queue.signal(value, `~alarm~${version}`, ALARM));
  return send("writeRecords", () =>
    queue.writeRecords([{ name, version, ifVersion: version, value: undefined }], []),
  );
}
