/**
 * The queues as commands manage them, whether through a broker or through the HTTP API. Ids are those that
 * users write.
 *
 * @module
 */

import type {
  ClearedState,
  JobState,
  KeyLimit,
  LimitedKey,
  PeekOptions,
  QueueSizes,
} from "../../../src/broker.ts";
import type { QueueReport } from "../../../src/http/monitoring/queue_reports.ts";
import type { GroupDetails } from "../../../src/job/groups/lookup.ts";
import type { BulkAction, BulkPage, RunFilter, RunPage } from "../../../src/job/list/types.ts";
import type { PausedKey } from "../../../src/job/paused_keys/changes.ts";
import type { Signalled } from "../../../src/job/waits/signal.ts";
import type { Redriven } from "../../../src/producer/redrive.ts";
import type { ListedJob } from "../../../src/producer/shown_job.ts";
import type { JobDetails } from "../../../src/producer/single_jobs.ts";
import type { ScheduleDetails } from "../../../src/schedules/details.ts";
import type { SavedJournal } from "../../../src/workflow/check.ts";
import type { ChangedJob } from "../../../src/workflow/control.ts";
import type { RunStatus } from "../../../src/workflow/journal/details.ts";
import type { SendOptions, SendResult } from "../../../src/workflow/send_message.ts";

/** The queues that the command line names, or all queues if it names none. */
export interface Store {
  sizes(): Promise<readonly (CountedQueue | UnreadQueue)[]>;
  schedules(): Promise<readonly QueueSchedules[]>;
  runs(): Promise<ManagedRuns>;
  /** @param create true to create a missing file or queue. */
  open(name: string, create: boolean): Promise<ManagedQueue>;
}

/** The runs in the store's queues. */
export interface ManagedRuns {
  /** The values of `queue` with which `act` covers all these queues, in as few calls as possible. */
  readonly wholeQueues: readonly (string | undefined)[];
  list(filter: RunFilter, page: { limit: number; cursor?: string | undefined }): Promise<RunPage>;
  /** Acts on one page of the runs that match. */
  act(action: BulkAction, filter: RunFilter, cursor: string | undefined): Promise<BulkPage>;
}

interface Listed {
  readonly queue: string;
  /** True if the queue does not exist. Left out if it does, or if the broker does not know. */
  readonly absent?: true;
}

export type CountedQueue = Listed & QueueSizes & Pick<QueueReport, "runs">;

export type UnreadQueue = Required<Pick<QueueReport, "queue" | "error">>;

export interface QueueSchedules extends Listed {
  readonly schedules: readonly ScheduleDetails[];
}

/** A job as JSON. It has a body only if that was asked for. */
type Shown<Job> = Omit<Job, "body"> & { readonly body?: string; readonly bodyBase64?: string };
export type ShownJob = Shown<JobDetails>;
export type ListEntry = Shown<ListedJob>;

export type ScheduleAction = "pause" | "resume" | "trigger" | "remove";

/** Methods return undefined or false for a job, group or schedule that does not exist. */
export interface ManagedQueue {
  readonly name: string;
  /** Counts the jobs for a progress bar. Left out if the store cannot do that cheaply. */
  readonly sizes?: (() => Promise<QueueSizes>) | undefined;
  peek(state: JobState, limit: number, options: PeekOptions): Promise<readonly ListEntry[]>;
  job(id: string, withBody: boolean): Promise<ShownJob | undefined>;
  journal(id: string): Promise<SavedJournal | undefined>;
  /** Waits for the job's end, and returns its result as JSON can hold it. Throws if there is none. */
  result(id: string, timeoutMs: number): Promise<unknown>;
  cancel(id: string): Promise<ChangedJob>;
  runNow(id: string): Promise<ChangedJob>;
  /** Returns the status that the run had. Throws if there is no such run. */
  control(id: string, action: "pause" | "resume" | "restart", from?: string): Promise<RunStatus>;
  delete(id: string): Promise<boolean>;
  /** Throws if there is no such job. */
  signal(id: string, name: string, value: unknown): Promise<Signalled>;
  /** Throws if there is no such run, unless `start` or `keep` is set. */
  send(id: string, name: string, value: unknown, options: SendOptions): Promise<SendResult>;
  redriveOldest(limit: number): Promise<Omit<Redriven, "absent">>;
  redrive(ids: readonly string[]): Promise<Redriven>;
  retryPage(key: string | undefined, cursor: string | undefined): Promise<BulkPage>;
  clear(states: readonly ClearedState[]): Promise<number>;
  pause(forMs: number | undefined): Promise<unknown>;
  resume(): Promise<unknown>;
  pauseKey(key: string, forMs: number | undefined): Promise<unknown>;
  resumeKey(key: string): Promise<unknown>;
  pausedKeys(): Promise<readonly PausedKey[]>;
  limitKey(key: string, limit: KeyLimit): Promise<unknown>;
  limitedKeys(): Promise<readonly LimitedKey[]>;
  groups(): Promise<readonly GroupDetails[]>;
  group(id: string): Promise<GroupDetails | undefined>;
  cancelGroup(id: string): Promise<boolean>;
  schedules(): Promise<readonly ScheduleDetails[]>;
  /** Returns the new job's id for `trigger`. */
  changeSchedule(action: ScheduleAction, name: string): Promise<string | boolean | undefined>;
}
