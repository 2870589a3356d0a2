/**
 * The stored form of a run: the entries of its journal, and the fields that it adds to its job's saved text.
 * Times are Unix milliseconds. Values are JSON texts, as `values.ts` writes them.
 *
 * @module
 */
import type { JobRef, Signal } from "../broker.ts";
import type { NotUndone } from "../define/failed_job.ts";
import type { PlainError } from "../errors.ts";
import type { ChildFailure, WaitKind } from "./saved_waits.ts";
import type { Status } from "./status.ts";

/** An `undo` is a call that Eddy makes. The function makes the others. */
export type CallKind = "step" | "sleep" | "signal" | "message" | "child" | "enqueue" | "undo";

/** The worst that a child has left behind: a failed undo, other work with an undo, or work without one. */
export type Leftover = "failed-undo" | "undos" | "work" | "nothing";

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
  readonly left?: Leftover | undefined;
  /** True if the error is a timeout or a crash, and did not come from the step. */
  readonly isUnanswered?: true | undefined;
  /** True if the call has succeeded, and the error says why its value could not be stored. */
  readonly isValueLost?: true | undefined;
}

/** `now` ends the run's sleeps and backoffs. */
export type ControlAction = "cancel" | "pause" | "resume" | "now" | "restart";

/** A request from outside. It travels as a signal. */
export interface Control {
  readonly id: string;
  readonly action: ControlAction;
  /** The number of the call that a restart begins with. Default: an empty journal. */
  readonly from?: number | undefined;
  /** The version of the saved text that the sender of a cancel has seen. */
  readonly version?: number | undefined;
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
  /** True if the call's job had a refusal when the call was first made. See `OutboxJob.refusal`. */
  readonly isRefused?: true | undefined;
  /** The step that an undo takes back. */
  readonly of?: number | undefined;
  /** The number of restarts before the call. It is a part of the idempotency key. */
  readonly round?: number | undefined;
  /** The hash of the function that has made the call. Default: that of the call before. */
  readonly code?: string | undefined;
}

/** The state that a new journal inherits from the previous one. */
export interface Inheritance {
  /** Replaces the job's body. */
  readonly nextBody?: string | undefined;
  /** The signals of the messages that were received, and of the unread ones that have begun a run. */
  readonly received?: readonly string[] | undefined;
  readonly starters?: readonly string[] | undefined;
  readonly notUndone?: readonly NotUndone[] | undefined;
  /** When the function got its last outcome. After `run.continue`, the entry's `at` is the run's start. */
  readonly lastOutcomeAt?: number | undefined;
}

/** The body as its schema has returned it. Without fields, the schema has changed nothing. */
export interface ParsedBody {
  readonly value?: string | undefined;
  /** For a body with instances: the parts that can be stored, with their paths. */
  readonly parts?: readonly (readonly [path: readonly string[], value: string])[] | undefined;
}

export type JournalEntry =
  | CallEntry
  | ({ readonly at: number } & (
      | (Inheritance & {
          readonly type: "begin";
          readonly received?: readonly string[] | undefined;
          /** The idempotency keys follow from it. A stored journal may have none. */
          readonly seed?: string | undefined;
          /** Without a seed, this is `nextBody`. With one, it means nothing. */
          readonly body?: string | undefined;
        })
      | ({ readonly type: "body" } & ParsedBody)
      /** The function has returned, and the run waits for the calls that it has left behind. */
      | {
          readonly type: "return";
          /** Set at the run's end instead, if the last replay has ended before the call with this number. */
          readonly skippedFrom?: number | undefined;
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
      | {
          readonly type: "start";
          readonly call: number;
          readonly id?: string;
          /** For a step with an undo: the version of the saved text before this entry. */
          readonly version?: number | undefined;
        }
      /** An attempt has ended without an outcome. It counts if it has an error. */
      | {
          readonly type: "stop";
          readonly call: number;
          readonly error?: string | undefined;
          /** When the next attempt may begin. */
          readonly until?: number | undefined;
          /** True after a crash or an interruption. Even a closed step then runs again, to get its value. */
          readonly isCut?: true | undefined;
          readonly isUnanswered?: true | undefined;
        }
      /** The function gets the outcome at this place of the journal, unless it `isHeld`. */
      | ({ readonly type: "end"; readonly call: number; readonly isHeld?: true | undefined } & CallOutcome)
      /** The value of an attempt after its timeout, or the answer of a closed child. Only an undo gets it. */
      | ({ readonly type: "late"; readonly call: number } & CallOutcome)
      /** The function does not want the call's work, or the run has halted. */
      | {
          readonly type: "close";
          readonly call: number;
          /** Set if it has lost a race, or a child has timed out: the length of the script at that time. */
          readonly lostAt?: number | undefined;
          /** True for a child whose answer the run waits for. */
          readonly isAwaited?: true | undefined;
        }
      /** Code outside steps has failed, under `allowReads`. The function is called again at `until`. */
      | { readonly type: "retry"; readonly error: string; readonly until: number }
      | ({ readonly type: "control" } & Control)
      | ({ readonly type: "halt" } & Halt)
      /** Has the result only if that is too large for the job's record. */
      | { readonly type: "finish"; readonly value?: string | undefined }
      /** Takes back the calls from this one on. Without `from`, it reopens the calls that failed last. */
      | { readonly type: "rewind"; readonly from?: number | undefined }
    ));

/** These entries replace everything behind the first `at` entries. */
interface JournalEdit {
  readonly at: number;
  /** Null stands for entries that the broker has lost. */
  readonly entries: readonly (JournalEntry | null)[];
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
  /** When the call that it retries or has failed in first failed. */
  readonly failingSince?: number | undefined;
  /** The first call of an ended run whose work may remain. */
  readonly notUndone?: NotUndone | undefined;
  readonly cannotResume?: true | undefined;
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
  /** True if a `resume` of the failed run would only repeat undos. */
  readonly hasFailedUndo?: boolean | undefined;
  /** True once it has stored a cancel. It then only undoes its work. */
  readonly isCancelling?: boolean | undefined;
  /** Since when it is blocked. */
  readonly blockedAt?: number | undefined;
  /** The hash of the function that has broken a rule. It is not called again unasked. */
  readonly brokenBy?: string | undefined;
  /** Set by a sender that begins the next run under an id. */
  readonly inherits?: Inheritance | undefined;
  /** Replace the job's headers, once a message from another sender has begun a next run. */
  readonly nextHeaders?: Readonly<Record<string, string>> | undefined;
  /** Set when a child ends, in case its answer is lost. */
  readonly left?: Leftover | undefined;
  /** The first few waits of its last suspension, earliest first. */
  readonly awaits?: readonly OpenWait[] | undefined;
  /** The number of all those waits. It counts only while `awaits` is full. */
  readonly awaitCount?: number | undefined;
  /** How many children it had started when a wait last listed them for the broker. */
  readonly listed?: number | undefined;
  /** Messages that are not among the job's signals: they came before the job, or outlast its end. */
  readonly early?: readonly Signal[] | undefined;
  /** True once it has taken the messages that were kept for it. */
  readonly hasTakenKept?: true | undefined;
  /** Names the delivery whose worker has kept the run's function. */
  readonly keptBy?: string | undefined;
  /** Names its stream, and counts the records that hold the text before `output`. */
  readonly stream?: { readonly id: string; readonly pages: number } | undefined;
  /** True if this journal's function has written to it. */
  readonly hasWritten?: boolean | undefined;
  /** The restart of a run that had ended. Its new job cannot bring a signal. */
  readonly restart?: Control | undefined;
}
