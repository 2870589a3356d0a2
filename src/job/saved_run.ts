/**
 * The stored form of a run: the entries of its journal, and the fields that it adds to its job's saved text.
 * Times are Unix milliseconds. Values are JSON texts, as `values.ts` writes them.
 *
 * @module
 */
import type { JobRef, Signal } from "../broker.ts";
import type { PlainError } from "../errors.ts";
import type { ChildFailure, WaitKind } from "./saved_waits.ts";
import type { Status } from "./status.ts";

/** An `undo` is a call that Eddy makes. The function makes the others. */
export type CallKind = "step" | "sleep" | "signal" | "message" | "child" | "enqueue" | "undo";

/** How a call ended. A call without any of these fields returns undefined. */
export interface CallOutcome {
  readonly value?: string | undefined;
  /** True if lookups leave out the value. */
  readonly isHidden?: true | undefined;
  readonly error?: PlainError | undefined;
  readonly stack?: string | undefined;
  /** True if the function had this outcome before a rewind. */
  readonly wasGiven?: boolean | undefined;
  /** The name of the signal that has brought a message. */
  readonly message?: string | undefined;
  /** Why a child has no result. */
  readonly failure?: ChildFailure | undefined;
}

/** `now` ends the run's sleeps and backoffs. */
export type ControlAction = "cancel" | "pause" | "resume" | "now" | "restart";

/** A request from outside. It travels as a signal. */
export interface Control {
  readonly id: string;
  readonly action: ControlAction;
  /** The number of the call that a restart begins with. Default: an empty journal. */
  readonly from?: number | undefined;
  /** The time at which a restarted run is listed. */
  readonly listedAt?: number | undefined;
}

/** Why a run does not go on. */
export interface Halt {
  readonly reason: "failed" | "cancelled" | "deadline";
  readonly error: PlainError;
  readonly stack?: string | undefined;
  /** The name of the call whose failure the function has thrown. */
  readonly step?: string | undefined;
}

/** Calls are numbered from 0, in the order of their entries. */
export interface CallEntry {
  readonly type: "call";
  readonly at: number;
  readonly kind: CallKind;
  readonly name: string;
  /** When a sleep ends, or a wait times out. */
  readonly until?: number | undefined;
  /** The queue of a child. */
  readonly queue?: string | undefined;
  readonly hasUndo?: true | undefined;
  /** The step that an undo takes back. */
  readonly of?: number | undefined;
  /** The number of restarts before the call. It is a part of the idempotency key. */
  readonly round?: number | undefined;
}

export type Entry =
  | CallEntry
  | ({ readonly at: number } & (
      | {
          readonly type: "begin";
          /** These are set after `run.continue`. `received` has the names of messages' signals. */
          readonly body?: string | undefined;
          readonly received?: readonly string[] | undefined;
        }
      | { readonly type: "change"; readonly name: string }
      /** A line of `run.log`, with the number of the step that wrote it. It has no part in a replay. */
      | {
          readonly type: "log";
          readonly level: "info" | "warn" | "error";
          readonly text: string;
          readonly step?: number | undefined;
        }
      /** An attempt is about to begin, or a child is enqueued. */
      | { readonly type: "start"; readonly call: number; readonly id?: string }
      /** An attempt has ended without an outcome. It counts if it has an error. */
      | {
          readonly type: "stop";
          readonly call: number;
          readonly error?: string | undefined;
          /** When the next attempt may begin. */
          readonly until?: number | undefined;
          /** True after a crash, a timeout or an interruption, so that the step's work may be done. */
          readonly isCut?: true | undefined;
        }
      /** The function gets the outcome at this place of the journal, unless it `isHeld`. */
      | ({ readonly type: "end"; readonly call: number; readonly isHeld?: true | undefined } & CallOutcome)
      /** The call has lost a race, or the run has halted. */
      | { readonly type: "close"; readonly call: number }
      | ({ readonly type: "control" } & Control)
      | ({ readonly type: "halt" } & Halt)
      /** Has the result only if that is too large for the job's record. */
      | { readonly type: "finish"; readonly value?: string | undefined }
      /** Takes back the calls from this one on. Without `from`, it reopens the calls that failed last. */
      | { readonly type: "rewind"; readonly from?: number | undefined }
    ));

/** These entries replace everything behind the first `at` entries. */
export interface JournalEdit {
  readonly at: number;
  readonly entries: readonly Entry[];
}

/** A call that has not ended, or a step in its backoff. */
export interface OpenWait {
  readonly kind: WaitKind;
  readonly name: string;
  /** When it ends or times out, in Unix milliseconds. */
  readonly until?: number;
  readonly child?: JobRef;
  readonly isMessage?: true;
}

/** A run's state and place in the list of runs. See `job/list/entries.ts`. */
export interface Listing {
  readonly place: string;
  readonly version: number;
  readonly state: Status;
  readonly changedAt: number;
  readonly step?: string | undefined;
  readonly error?: string | undefined;
  /** When the record of a run that is done or cancelled expires. */
  readonly expiresAt?: number | undefined;
}

export interface SavedRun {
  /** The listing that a worker has written last. */
  readonly listing?: Listing | undefined;
  /** Names the journal. It is new after `run.continue`. */
  readonly run?: string | undefined;
  /** The journal's first entries. */
  readonly journal?: JournalEdit | undefined;
  /** The number of records that hold the other entries. See `pages.ts`. */
  readonly pages?: number | undefined;
  /** The lines that follow the pages, and are too few for a page of their own. */
  readonly tail?: string | undefined;
  /** The numbers of the pages that begin a new request when they are read. */
  readonly parts?: readonly number[] | undefined;
  /** Default `running`. */
  readonly status?: "running" | "paused" | "blocked" | "done" | "failed" | "cancelled" | undefined;
  /** Why the run is blocked, or why a redrive is refused. */
  readonly reason?: string | undefined;
  /** Since when it is blocked. */
  readonly blockedAt?: number | undefined;
  /** The first few waits of its last suspension, earliest first. */
  readonly awaits?: readonly OpenWait[] | undefined;
  /** How many children it had started when a wait last listed them for the broker. */
  readonly listed?: number | undefined;
  /** Messages that are not among the job's signals: they came before the job, or outlast its end. */
  readonly early?: readonly Signal[] | undefined;
  /** True once it has taken the messages that were kept for it. */
  readonly hasTakenKept?: true | undefined;
  /** Names its stream, and counts the records that hold the text before `output`. */
  readonly stream?: { readonly id: string; readonly pages: number } | undefined;
  /** True if this journal's function has written to it. */
  readonly hasWritten?: boolean | undefined;
  /** The restart of a run that had ended. Its new job cannot bring a signal. */
  readonly restart?: Control | undefined;
}
