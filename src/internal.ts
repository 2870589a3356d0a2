/**
 * The door through which commands, routes and integrations reach the core's private parts. It is no public
 * API. Before you add a name, look for a public one that does the job.
 *
 * The build replaces each import of this file (`tools/resolve_doors.ts`), so it costs no time at start-up.
 *
 * @module
 */

// Producers, workers and drains

export { defaultSettings } from "./define/queue.ts";
export { resolveWorker } from "./define/worker.ts";
export { Producer } from "./producer/producer.ts";
export { hostedDrain } from "./worker/drain/drain.ts";
export { BUDGET_DURATIONS, BUDGET_LIMITS } from "./worker/drain/options.ts";
export { outcomesOf } from "./worker/drain/report_words.ts";
export { launchWorker } from "./worker/worker.ts";

// Bodies and JSON

export {
  byteLength,
  encodeBody,
  faultOf,
  joined,
  malformed,
  readBody,
  toText,
  withoutSchema,
} from "./define/body.ts";
export { isValueTooDeep, jsonOf, TOO_DEEP } from "./define/json.ts";
export { jsonMistake, openBrackets } from "./define/json_mistakes.ts";
export { shownResult } from "./define/shown_value.ts";

// Enqueuing, and the schemas of its options

export { hasPlainHandler } from "./define/handler_kinds.ts";
export {
  EXPIRES_HEADER,
  expectedId,
  ID,
  JOB_DURATIONS,
  JOB_OPTIONS,
  mustSupport,
} from "./job/enqueue/new_jobs.ts";
export { type AcceptedLine, ingestLines, lineId, type RejectedLine } from "./producer/ndjson.ts";
export { sendSkippingInvalid } from "./producer/skip_invalid.ts";
export { SPLIT_VALUE } from "./producer/split_values.ts";

// Single jobs and runs

export type { ControlTarget } from "./job/control_target.ts";
export { offered } from "./job/offered.ts";
export { parentOf } from "./job/waits/answers.ts";
export { MAX_SIGNAL_LENGTH } from "./job/waits/signal.ts";
export { current } from "./job/waits/wait_for_end.ts";
export { assertTakesMessages, cancelOrRefuse } from "./producer/refusals.ts";
export { RESTART, SingleJobs } from "./producer/single_jobs.ts";
export { journalOf } from "./workflow/check.ts";
export {
  type ChangedJob,
  deleteJob,
  pauseRun,
  refuseLost,
  restartRun,
  resumeRun,
  runJobNow,
  signalJob,
} from "./workflow/control.ts";

// Lists of jobs and runs, and how both are shown

export { describeNotUndone } from "./define/failed_job.ts";
export { ACTS_ON, endsKey, FAILING, groupFailures, isStop, withPage } from "./job/list/types.ts";
export { STATUSES } from "./job/status.ts";
export { actOnPage, BULK_CURSOR } from "./producer/bulk.ts";
export { PAGE_CURSOR } from "./producer/job_pages.ts";
export { peekJobs } from "./producer/peek.ts";
export {
  type ListedJob,
  listedJob,
  listedPage,
  shownJob,
  shownWithBody,
} from "./producer/shown_job.ts";
export { firstLines } from "./root_cause.ts";
export { allQueueNames, assertHasWorkflows, CURSOR, FILTER, listRuns } from "./workflow/list/list.ts";

// Whole queues, with their keys, groups and schedules

export { LIMIT_DURATIONS } from "./define/handler_durations.ts";
export { KEY_LIMIT, LIMITS } from "./define/options.ts";
export {
  allGroups,
  cancelGroup,
  findGroup,
  GROUP_ID,
  GROUPS_PER_PAGE,
  groupDetailsOf,
  listGroups,
} from "./job/groups/lookup.ts";
export { limitedKeys, limitKey } from "./job/key_limits.ts";
export { FOR_MS, pausedKeys, pauseKey, resumeKey } from "./job/paused_keys/changes.ts";
export { CLEARED_STATE, clearQueue, countJobs, JOB_STATES, pauseQueue } from "./producer/queue_control.ts";
export {
  MAX_REDRIVEN,
  type Redriven,
  type RefusedRun,
  redriveByIds,
  redriveOldest,
} from "./producer/redrive.ts";
export type { ScheduleDetails } from "./schedules/details.ts";
export { scheduleEditor } from "./schedules/editor.ts";
export { managing } from "./schedules/managing.ts";

// History and problems

export {
  MAX_RUNS,
  type Problem,
  type ProblemKind,
  type Problems,
  problemsOf,
  type Remedy,
  TROUBLES,
  type TroubledRuns,
  troubledRuns,
  whyNoWrites,
} from "./producer/problems.ts";
export { drainsOf, joinDrains, type PastDrain } from "./worker/drain/past_drains.ts";
export {
  activityOf,
  averageOf,
  hasHistory,
  type QueueActivity,
  type QueueReading,
  readQueue,
  suspicionsOf,
} from "./worker/history/activity.ts";
export {
  COUNTS,
  type Counts,
  MAX_DRAINS,
  MAX_MINUTES,
  MINUTE_MS,
  minuteAt,
  named,
  newWriter,
  type StoredHistory,
} from "./worker/history/entries.ts";

// Partitions

export { partitionOfToken } from "./job/streams/token.ts";
export { type Admit, admission } from "./partitions/admission.ts";
export { definitionIn, logIn } from "./partitions/definition.ts";
export { type DrainFunction, drainPartitions, joined as joinedReports } from "./partitions/drains.ts";
export type { PartitionList } from "./partitions/list.ts";
export { type Membership, membershipOf, replaceMembership } from "./partitions/membership.ts";
export { startWorkers, type WorkersDeps } from "./partitions/workers.ts";

// `eddy doctor` and `eddy check`

export { FINDING_STATUSES, failed, isUsersQueue, ok, PARTITION_QUEUE } from "./diagnostics.ts";
export { CHECK_NAMES, type DoctorReport, doctor, sumOfCleanUps } from "./producer/doctor/doctor.ts";
export { checkHost } from "./producer/doctor/host.ts";
export {
  type CheckReport,
  checkQueues,
  type Misfits,
  type StoredQueue,
  type StoredRun,
  storedRuns,
} from "./workflow/check_queues.ts";

// `eddy move`

export { readMembership, withHeader, writeMembership } from "./job/groups/headers.ts";
export type { MovingQueue } from "./job/groups/moving.ts";
export { fromSavedFollowUp } from "./job/saved.ts";
export { moveQueues, type ReportingHost } from "./move/all_queues.ts";
export type { MoveResult } from "./move/queue.ts";
export { assertRunsCanMove } from "./move/runs.ts";
export { SameBrokerError } from "./move/same_broker.ts";

// Integrations

export { isPermanent } from "./job/running/permanent_errors.ts";
export { MAX_OUTPUT, storedForm } from "./job/streams/chunks.ts";
export { type StepWrapper, wrapSteps } from "./workflow/step_wrappers.ts";
