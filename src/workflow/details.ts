/**
 * Shows a run: its status, and what has become of each call.
 *
 * @module
 */
import type { BrokerQueue, JobRef, PeekedJob, RecordPage } from "../broker.ts";
import type { Saved } from "../define/saved.ts";
import type { CallKind, Entry } from "../define/saved_run.ts";
import { decodeValue } from "../define/values.ts";
import type { PlainError } from "../errors.ts";
import { errorOfChild } from "../waits/answers.ts";
import { type Call, hasFailed, isStep, type Journal } from "./journal.ts";
import { readJournal } from "./pages.ts";

/**
 * - `queued`: no worker has begun it.
 * - `waiting`: it sleeps, or waits for a signal, a child or the next attempt of a step.
 * - `blocked`: the code does not fit its journal, or has broken a rule. It is tried again from time to time.
 */
export type RunStatus =
  | "queued"
  | "running"
  | "waiting"
  | "paused"
  | "blocked"
  | "done"
  | "failed"
  | "cancelled";

/** One attempt of a step. */
export interface AttemptDetails {
  readonly at: number;
  /** Unset while it runs. */
  readonly endedAt?: number | undefined;
  readonly error?: string | undefined;
  /** True if a stop, a cancel or a lost race has ended it. It does not count as an attempt. */
  readonly isInterrupted?: true | undefined;
}

/** A line of `run.log`. */
export interface LogLine {
  readonly at: number;
  readonly level: "info" | "warn" | "error";
  /** The message, and then its fields as JSON. */
  readonly text: string;
  /** The name of the step that wrote it. */
  readonly step?: string | undefined;
}

/** A change from outside, as the run has carried it out. */
export interface RunEvent {
  readonly at: number;
  readonly type: "cancelled" | "paused" | "resumed" | "restarted" | "woken";
}

/** Times are Unix milliseconds. */
export interface CallDetails {
  /** Repeated names are numbered, as in `send #2`. An undo is named `undo charge`. */
  readonly name: string;
  readonly kind: CallKind;
  /** A `closed` call has lost a race, or was open when the run failed or was cancelled. */
  readonly state: "open" | "done" | "failed" | "closed";
  readonly at: number;
  readonly endedAt?: number | undefined;
  /** The attempts of a step that have begun. Interrupted ones do not count. */
  readonly attempts?: number | undefined;
  /** When an open call's sleep, timeout or backoff ends. */
  readonly until?: number | undefined;
  /** Each attempt of a step, also those before a redrive. Oldest first. */
  readonly history?: readonly AttemptDetails[] | undefined;
  readonly value?: unknown;
  /** True if the step hides its value. */
  readonly isHidden?: true | undefined;
  /** The stack of a failed step's error. */
  readonly stack?: string | undefined;
  /** The error of a failed call, or that of an open step's last attempt. */
  readonly error?: PlainError | undefined;
  readonly child?: JobRef | undefined;
}

export interface RunDetails {
  readonly status: RunStatus;
  /** Why it is blocked, why a failed run cannot be resumed, or why its calls are missing. */
  readonly reason?: string | undefined;
  /** In the order in which they were made. Unset in lists of jobs. */
  readonly calls?: readonly CallDetails[] | undefined;
  /** These two are set with `calls`, and are in order. */
  readonly log?: readonly LogLine[] | undefined;
  readonly events?: readonly RunEvent[] | undefined;
}

export const JOURNAL_LOST = "the store has lost a part of its journal";

/** Returns undefined for a job that no workflow has had. */
export function runOf({ state }: Pick<PeekedJob, "state">, saved: Saved): RunDetails | undefined {
  const { run, status: stored, reason } = saved;
  if (run === undefined && stored === undefined) return undefined;
  if (state === "dead") return { status: "failed", ...(stored === "failed" && reason && { reason }) };
  if (state === "done") return { status: stored === "cancelled" ? stored : "done" };
  if (stored === "blocked") return { status: stored, reason };
  return { status: stored === "paused" ? stored : state === "delayed" ? "waiting" : "running" };
}

/** Returns all entries of a run. A large journal takes a request for each 3 MB. */
export async function entriesOf(queue: BrokerQueue, saved: Saved): Promise<readonly Entry[]> {
  return (await readJournal(saved, (query) => queue.readRecords?.(query) as Promise<RecordPage>)).entries;
}

export function callsOf({ calls }: Journal): CallDetails[] {
  return calls.map((call) => {
    const { label: name, kind, at, outcome, queue = "", id, failures } = call;
    const state = outcome ? (hasFailed(call) ? "failed" : "done") : call.isClosed ? "closed" : "open";
    const error = errorOf(call);
    return {
      name,
      kind,
      state,
      at,
      ...(outcome && { endedAt: outcome.at }),
      ...(isStep(call) && { attempts: failures + (outcome || call.isStarted ? 1 : 0) }),
      ...(state === "open" &&
        !(isStep(call) && call.isStarted) &&
        call.dueAt !== undefined && { until: call.dueAt }),
      ...(outcome?.value !== undefined && { value: decodeValue(outcome.value) }),
      ...(error && { error }),
      ...(id !== undefined && { child: { queue, id } }),
    };
  });
}

function errorOf({ outcome, lastError, queue = "", id = "" }: Call): PlainError | undefined {
  if (outcome === undefined)
    return lastError === undefined ? undefined : { name: "Error", message: lastError };
  if (outcome.failure === undefined) return outcome.error;
  const { name, message } = errorOfChild({ queue, id }, outcome.failure);
  return outcome.failure.error ?? { name, message };
}
