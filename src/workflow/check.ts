/**
 * Replays a stored journal against a workflow, and runs no step.
 *
 * @module
 */
import type { Capability, FullQueue, PeekedJob, RawBody } from "../broker.ts";
import type { CreateContext } from "../define/context.ts";
import type { QueueRef } from "../define/enqueue_options.ts";
import type { QueueHandler } from "../define/queue.ts";
import { decodeValue, encodeValue } from "../define/values.ts";
import { describeThrown } from "../errors.ts";
import { shownHeaders, tiesOf } from "../job/groups/headers.ts";
import { tagsOf } from "../job/list/entries.ts";
import { ContextScope } from "../job/running/app_context.ts";
import { readSaved, sendersHeaders } from "../job/saved.ts";
import type { JournalEntry } from "../job/saved_run.ts";
import { shownId } from "../names.ts";
import type { Platform } from "../platform.ts";
import { standIn } from "../util/stand_in.ts";
import { entriesOf } from "./journal/details.ts";
import { Journal } from "./journal/journal.ts";
import { plan } from "./plan.ts";
import { Replay } from "./replay.ts";
import type { RunFields } from "./run.ts";
import { startFunction } from "./start.ts";

/** A run with its journal, as plain JSON. */
export interface SavedJournal extends Omit<RunFields, "body"> {
  /** The job's body, as Eddy stores values. */
  readonly body: string;
  readonly entries: readonly JournalEntry[];
}

/** A replay refuses no option of a job, because its run has got past that. */
const ANY_OPTION: ReadonlySet<Capability> = new Set(["full", "delay", "dottedNames"]);

/** Returns undefined for a job that has no journal. */
export async function journalOf(queue: FullQueue, job: PeekedJob): Promise<SavedJournal | undefined> {
  const saved = readSaved(job.saved);
  if (saved.run === undefined) return undefined;
  return {
    id: shownId(job.id),
    queue: queue.name,
    key: job.key && shownId(job.key),
    tags: tagsOf(job),
    headers: shownHeaders(sendersHeaders(job)),
    enqueuedAt: job.enqueuedAt,
    group: tiesOf(job.headers).group,
    body: encodeValue(job.body, "The job's body", Infinity),
    entries: await entriesOf(queue, saved),
  };
}

/** The reason why a handler could not continue a run. */
export interface Misfit {
  readonly effect: "blocked" | "failed" | "deadLetter";
  readonly reason: string;
}

/**
 * Returns undefined if the handler can continue the run. A failed run is replayed as after a `resume`.
 *
 * @param at the time to compare the workflow's deadline with, in Unix milliseconds. Default: none.
 */
export async function misfitOf(
  { workflow, queue }: Pick<QueueHandler, "workflow" | "queue">,
  saved: SavedJournal,
  platform: Pick<Platform, "setTimer" | "defer" | "containRejections" | "randomId">,
  at?: number,
  createContext?: CreateContext,
): Promise<Misfit | undefined> {
  if (workflow === undefined)
    return { effect: "blocked", reason: "The queue has a plain handler, which cannot finish a run" };
  const journal = new Journal(saved.entries);
  const hadEnded = journal.isFinished || journal.halt !== undefined;
  if (journal.isFinished && journal.halt !== undefined && journal.whyNotResumable() === undefined)
    journal.add({ type: "rewind", at: journal.since });
  const now = (): number => journal.since;
  const ignore = (): void => {};
  const replay = new Replay(journal, {
    now,
    workflow,
    platform,
    onRead: ignore,
    onRejection: ignore,
    onIgnored: ignore,
    currentStep: () => undefined,
    bytes: () => 0,
    late: ignore,
  });
  const scope = createContext && new ContextScope(createContext, { ...saved, log: { error: ignore } });
  // Steps do not run, so most workflows need no real context.
  const missing = scope ? await scope.open().catch(describeThrown) : "none was given";
  const context = missing
    ? standIn(`The workflow uses its context outside steps, and the check has none: ${missing}`)
    : scope?.value;
  const host = {
    context: () => context,
    queue: queue as QueueRef,
    target: () => ({
      broker: { name: "replay", capabilities: ANY_OPTION },
      platform: { randomId: () => platform.randomId(), wallNow: now },
      log: ignore,
    }),
    log: { debug: ignore, info: ignore, warn: ignore, error: ignore },
    now,
    progress: ignore,
    write: ignore,
  };
  const delivery = { body: decodeValue(saved.body) as RawBody };
  await startFunction(workflow, journal, replay, { ...saved, body: undefined, delivery }, host, false);
  const reads = replay.untilStopped();
  const closing = scope?.close(reads);
  if (reads === undefined) await closing;
  if (replay.blocked !== undefined) return { effect: "blocked", reason: replay.blocked };
  const situation = {
    now: at ?? now(),
    fn: replay,
    running: new Set(),
    signals: [],
    signalsAt: now(),
    hasTakenKept: true,
    deadlineMs: at === undefined || hadEnded ? undefined : workflow.deadlineMs,
  };
  const [command] = plan(journal, situation);
  if (command?.type === "block") return { effect: "blocked", reason: command.reason };
  if (command?.type !== "halt" || hadEnded) return undefined;
  const { name, message } = command.halt.error;
  return { effect: "failed", reason: `${name}: ${message}` };
}
