/**
 * The operations of the HTTP API: which requests there are, and how the app responds.
 *
 * The schemas of parameters, headers and options are those that the routes in `src/http` check requests with.
 * A test fails if a route is missing here.
 *
 * @module
 */

import * as v from "valibot";
import { QUEUE_NAME } from "../../src/broker.ts";
import { SHARD_PATTERN } from "../../src/http/monitoring/metrics.ts";
import { JOB_HEADERS } from "../../src/http/request.ts";
import { BATCH_OPTIONS } from "../../src/http/routes/batch.ts";
import { DOCTOR_OPTIONS } from "../../src/http/routes/doctor.ts";
import { DRAIN_OPTIONS } from "../../src/http/routes/drain.ts";
import { ERASE_OPTIONS } from "../../src/http/routes/erase.ts";
import { EVENTS_PARAMETERS } from "../../src/http/routes/events.ts";
import { GROUPS_PARAMETERS } from "../../src/http/routes/groups.ts";
import { HISTORY_PARAMETERS } from "../../src/http/routes/history.ts";
import { CHANGE_PARAMETERS, JOB_PARAMETERS, RESULT_PARAMETERS } from "../../src/http/routes/jobs.ts";
import { MOVE_OPTIONS } from "../../src/http/routes/move.ts";
import {
  CLEAR_OPTIONS,
  DELETE_OPTIONS,
  KEY_LIMIT_OPTIONS,
  LIMITS_OPTIONS,
  PAUSE_OPTIONS,
  PEEK_PARAMETERS,
  QUEUES_PARAMETERS,
  REDRIVE_OPTIONS,
  RESUME_OPTIONS,
  RETRY_OPTIONS,
} from "../../src/http/routes/queues.ts";
import { RUN_ACTION_OPTIONS, RUNS_PARAMETERS } from "../../src/http/routes/runs.ts";
import { SCHEDULE_OPTIONS, SCHEDULES_PARAMETERS } from "../../src/http/routes/schedules.ts";
import { MESSAGE_OPTIONS } from "../../src/http/routes/signals.ts";
import { STREAM_PARAMETERS, STREAM_TOKEN } from "../../src/http/routes/streams.ts";
import { ID } from "../../src/job/enqueue/new_jobs.ts";
import { GROUP_ID } from "../../src/job/groups/lookup.ts";
import { ACTS_ON } from "../../src/job/list/types.ts";
import { RESTART } from "../../src/producer/single_jobs.ts";
import type { ErrorCode } from "./errors.ts";
import * as response from "./responses.ts";

/** Other parameters are ignored, because scrapers may add their own. */
const METRICS = v.object({ shard: v.optional(v.pipe(v.string(), v.regex(SHARD_PATTERN))) });

/** One operation. Its name in the table is its method and its path. */
export interface Operation {
  /** The name of the function in generated clients. */
  readonly id: string;
  readonly tag: "Jobs" | "Queues" | "Schedules" | "Worker";
  readonly summary: string;
  readonly description?: string;
  /** The schema of the query's parameters. */
  readonly parameters?: v.GenericSchema;
  /** The schema of the headers that begin with `eddy-`. */
  readonly headers?: v.GenericSchema;
  /** The schema of the options, which are JSON in the request's body. */
  readonly options?: v.GenericSchema;
  /** The schema of each success, by status. A text is a content type other than JSON, or empty for none. */
  readonly responses: Readonly<Record<number, v.GenericSchema | string>>;
  /** The codes of errors that not every operation has. See {@linkcode COMMON_ERRORS}. */
  readonly errors?: readonly ErrorCode[];
}

/** The parts of paths that differ. */
export const PATH_PARAMETERS: Readonly<Record<string, v.GenericSchema>> = {
  queue: v.pipe(v.string(), v.regex(QUEUE_NAME)),
  id: v.pipe(ID, v.description("The ids `.` and `..` are written `~eddy~.` and `~eddy~..`")),
  group: GROUP_ID,
  signal: ID,
  message: ID,
  state: v.picklist([...response.STATE.options, "running", "failed"]),
  name: v.pipe(v.string(), v.minLength(1)),
};

/** Errors of every operation below `/v1`. */
export const COMMON_ERRORS: readonly ErrorCode[] = [
  "invalid-option",
  "invalid-host",
  "unauthorized",
  "not-loopback",
  "read-only",
  "other-origin",
  "internal",
  "not-configured",
  "starting",
  "broker-failed",
  "broker-refused",
];
/** Errors of operations whose path has a parameter. */
export const PATH_ERRORS: Readonly<Record<string, ErrorCode>> = {
  queue: "unknown-queue",
  id: "unknown-job",
  state: "not-found",
  name: "unknown-schedule",
};
/** Errors of operations with options. */
export const OPTIONS_ERRORS: readonly ErrorCode[] = ["malformed-json", "cut-off", "too-large"];

export const OPERATIONS: Readonly<Record<string, Operation>> = {
  "GET /health": {
    id: "getHealth",
    tag: "Worker",
    summary: "Returns whether the worker runs, and the broker can be reached and takes its options",
    responses: { 200: response.HEALTH, 503: response.HEALTH },
  },
  "GET /metrics": {
    id: "getMetrics",
    tag: "Worker",
    summary: "Returns metrics for Prometheus",
    description:
      "With `shard=2/5`, jobs are counted in every fifth queue, starting with the second. If a Worker runs out of requests, `eddy_omitted_queues` says how many queues are missing.",
    parameters: METRICS,
    responses: { 200: "text/plain" },
  },
  "GET /v1/access": {
    id: "getAccess",
    tag: "Worker",
    summary: "Returns what the caller's token allows",
    responses: { 200: response.ACCESS },
  },
  "GET /v1/events": {
    id: "streamEvents",
    tag: "Worker",
    summary: "Streams the events of the worker that serves this API",
    description:
      "`event` is the type, and `data` is JSON without bodies and results. `types` is a comma-separated list. A slow reader loses events, and then gets the event `missed` with their number.",
    parameters: EVENTS_PARAMETERS,
    responses: { 200: "text/event-stream" },
    errors: ["unknown-queue", "not-supported"],
  },
  "GET /v1/history": {
    id: "getHistory",
    tag: "Worker",
    summary: "Returns job counts and times per minute, and the latest drains",
    description:
      "Each column has one entry per minute, oldest first. `running`, `held`, the sizes and `requests` come from the worker that serves this API. `drains` has the last 20 drains.",
    parameters: HISTORY_PARAMETERS,
    responses: { 200: response.HISTORY },
    errors: ["unknown-queue"],
  },
  "GET /v1/queues": {
    id: "listQueues",
    tag: "Queues",
    summary: "Returns the sizes and counters of all queues",
    description:
      "Up to 100 queues that the worker does not declare come last, unless `undeclared` is false. They can be read and changed, but take no new jobs. A Cloudflare Worker lists them only if `undeclared` is true and nothing drains them, and gives no access to their jobs.",
    parameters: QUEUES_PARAMETERS,
    responses: { 200: response.QUEUES },
  },
  "POST /v1/queues/{queue}/jobs": {
    id: "enqueue",
    tag: "Jobs",
    summary: "Enqueues the request's body, or one job per line",
    description:
      "Headers `eddy-header-NAME` become headers of the job. With the content type `application/x-ndjson` each line is a job, and `eddy-id` gets the line's number. `eddy-id-encoded` and `eddy-key-encoded` take percent-encoded UTF-8. `eddy-delay`, `eddy-max-delay` and `eddy-expires` take durations such as `1h30m`. `eddy-tags` is a comma-separated list of percent-encoded tags. Of more than 100,000 lines, the first 100,000 are enqueued, and the status is 413 with `unsentFrom`.",
    headers: JOB_HEADERS,
    responses: {
      200: v.union([response.COMPONENTS.Enqueued, response.COMPONENTS.EnqueuedLines]),
      201: response.COMPONENTS.Enqueued,
      207: response.COMPONENTS.EnqueuedLines,
      422: response.COMPONENTS.EnqueuedLines,
    },
    errors: ["cut-off", "too-large", "encoded", "invalid-body", "not-supported", "id-taken"],
  },
  "POST /v1/queues/{queue}/batch": {
    id: "enqueueBatch",
    tag: "Jobs",
    summary: "Enqueues several jobs atomically, each with its own options",
    description: "Repeating a request with the same `requestId` adds nothing, and returns the same response.",
    options: BATCH_OPTIONS,
    responses: { 200: response.ENQUEUED_BATCH },
    errors: ["invalid-body", "not-supported", "id-taken"],
  },
  "GET /v1/queues/{queue}/jobs/{id}": {
    id: "getJob",
    tag: "Jobs",
    summary: "Returns a job's state and details",
    description:
      "If several jobs have the id, it returns the newest, or the one that `ref` names. If that ref is stale, the response has `isRefStale`. For a run with a large journal, pass `calls=true` to get its calls. Read a run's `run.status`, because a cancelled run has the state `done`. The values of its calls are shown up to 100,000 characters in all.",
    parameters: JOB_PARAMETERS,
    responses: { 200: response.COMPONENTS.Job },
    errors: ["not-supported"],
  },
  "GET /v1/queues/{queue}/jobs/{id}/result": {
    id: "getResult",
    tag: "Jobs",
    summary: "Waits until the job is done, and returns its result",
    description:
      "The result is shown as JSON: a `Date` or `BigInt` becomes a text, a `Map` or `Set` a list, and bytes their size. `timeout` takes a duration such as `10s`.",
    parameters: RESULT_PARAMETERS,
    responses: { 200: response.RESULT_OF_JOB },
    errors: ["cut-off", "job-cancelled", "job-failed", "not-supported", "result-lost", "result-timeout"],
  },
  "POST /v1/queues/{queue}/jobs/{id}/cancel": {
    id: "cancelJob",
    tag: "Jobs",
    summary: "Deletes a plain job, or undoes a run. If it is running, its signal is aborted",
    description:
      "A workflow's run is not deleted. A worker undoes its steps, and the run stays as cancelled.",
    parameters: CHANGE_PARAMETERS,
    responses: { 200: response.CHANGED_JOB },
    errors: ["job-done", "not-supported", "run-refused", "stale-ref"],
  },
  "POST /v1/queues/{queue}/jobs/{id}/run-now": {
    id: "runJobNow",
    tag: "Jobs",
    summary: "Makes a delayed job or a dead letter ready",
    description: "For the run of a workflow, this ends its sleeps and backoffs.",
    parameters: CHANGE_PARAMETERS,
    responses: { 200: response.CHANGED_JOB },
    errors: ["job-done", "not-supported", "run-refused", "stale-ref"],
  },
  "POST /v1/queues/{queue}/jobs/{id}/pause": {
    id: "pauseRun",
    tag: "Jobs",
    summary: "Pauses a run. Its running steps finish, and nothing else begins",
    parameters: CHANGE_PARAMETERS,
    responses: { 200: response.CHANGED_RUN },
    errors: ["not-supported", "run-refused", "stale-ref"],
  },
  "POST /v1/queues/{queue}/jobs/{id}/resume": {
    id: "resumeRun",
    tag: "Jobs",
    summary: "Resumes a paused, blocked or failed run",
    parameters: CHANGE_PARAMETERS,
    responses: { 200: response.CHANGED_RUN },
    errors: ["not-supported", "run-refused", "stale-ref"],
  },
  "POST /v1/queues/{queue}/jobs/{id}/restart": {
    id: "restartRun",
    tag: "Jobs",
    summary: "Repeats an ended or blocked run, from its beginning or from the call named in `from`",
    options: RESTART,
    parameters: CHANGE_PARAMETERS,
    responses: { 200: response.CHANGED_RUN },
    errors: ["not-supported", "run-refused", "stale-ref", "id-taken"],
  },
  "GET /v1/runs": {
    id: "listRuns",
    tag: "Jobs",
    summary: "Lists the runs of all workflows, newest first",
    description: "A short page need not be the last. Ask for the next one while the response has a `cursor`.",
    parameters: RUNS_PARAMETERS,
    responses: { 200: response.RUNS },
    errors: ["not-supported", "unknown-queue"],
  },
  ...Object.fromEntries(
    Object.entries(ACTS_ON).map(([action, states]): [string, Operation] => [
      `POST /v1/runs/${action}`,
      {
        id: `${action}Runs`,
        tag: "Jobs",
        summary: `Applies \`${action}\` to one page of matching runs`,
        description: `It skips runs that are not ${states.join(" or ")}. Repeat it while it returns a \`cursor\`. With \`queue\` and \`refs\`, it takes only those listed runs.`,
        options: RUN_ACTION_OPTIONS,
        responses: { 200: response.CHANGED_RUNS },
        errors: ["not-supported", "unknown-queue"],
      },
    ]),
  ),
  "POST /v1/erase": {
    id: "eraseKey",
    tag: "Jobs",
    summary: "Erases one page of all that Eddy stores for a key, in every queue",
    description:
      "Repeat it while it returns a `cursor`. If any page has `isIncomplete`, begin again later without a cursor.",
    options: ERASE_OPTIONS,
    responses: { 200: response.ERASED },
    errors: ["not-supported"],
  },
  "POST /v1/queues/{queue}/jobs/{id}/delete": {
    id: "deleteJob",
    tag: "Jobs",
    summary: "Deletes a job or a run in any state, without running its undos",
    description: "Without `ref`, it also deletes the id's result.",
    parameters: CHANGE_PARAMETERS,
    responses: { 200: response.DELETED_JOB },
    errors: ["not-supported", "stale-ref"],
  },
  "GET /v1/queues/{queue}/jobs/{id}/journal": {
    id: "getJournal",
    tag: "Jobs",
    summary: "Returns a run's journal of saved steps, to replay in a test",
    description: "The read token does not allow this.",
    responses: { 200: response.JOURNAL },
    errors: ["not-supported", "run-refused"],
  },
  "POST /v1/queues/{queue}/jobs/{id}/signals/{signal}": {
    id: "signalJob",
    tag: "Jobs",
    summary: "Sends the body to the job's `waitFor` of that name. Only the first signal of each name counts",
    description:
      "The body is the value: any JSON of up to 64,000 characters. Without a body it is `true`. A job's signals may have 250,000 characters in all. A job that does not wait yet keeps the signal, but a signal for an unknown job is not kept. The outcome is `late` if the wait is already over. The run then keeps the signal for a later wait.",
    responses: { 200: response.SIGNALLED },
    errors: [...OPTIONS_ERRORS, "not-supported"],
  },
  "POST /v1/queues/{queue}/jobs/{id}/messages/{message}": {
    id: "sendMessage",
    tag: "Jobs",
    summary: "Adds a message to a run's inbox, for `run.receive`",
    description:
      "`value` is any JSON of up to 64,000 characters, by default `true`. The run receives only one message with this name and `id`. If the run may not exist yet, pass `start` to enqueue it, or `keepMs` to keep the message for that long. `keep` takes a duration such as `1 day`. The inbox is full at 200,000 unread characters.",
    options: MESSAGE_OPTIONS,
    responses: { 200: response.SENT },
    errors: ["not-supported", "run-refused", "invalid-body", "inbox-full", "id-taken"],
  },
  "POST /v1/queues/{queue}/jobs/{id}/stream-token": {
    id: "createStreamToken",
    tag: "Jobs",
    summary: "Returns a token for the job's stream. By default it expires after an hour",
    description:
      "It is signed with the API's token. If the API has none, stream tokens last only until a restart.",
    options: STREAM_TOKEN,
    responses: { 200: response.STREAM_TOKEN },
  },
  "GET /v1/stream": {
    id: "streamJob",
    tag: "Jobs",
    summary: "Streams one job's text, progress and result",
    description: "Needs only the stream token, and allows any origin. The header `Last-Event-ID` resumes it.",
    parameters: STREAM_PARAMETERS,
    responses: { 200: "text/event-stream", 204: "" },
    errors: ["not-supported"],
  },
  "GET /v1/queues/{queue}/groups": {
    id: "listGroups",
    tag: "Jobs",
    summary: "Returns the groups whose `whenDone` job is pending, ordered by id",
    parameters: GROUPS_PARAMETERS,
    responses: { 200: response.GROUPS },
    errors: ["not-supported"],
  },
  "GET /v1/queues/{queue}/groups/{group}": {
    id: "getGroup",
    tag: "Jobs",
    summary: "Returns a group with its counts",
    responses: { 200: response.GROUP },
    errors: ["not-supported", "unknown-group"],
  },
  "POST /v1/queues/{queue}/groups/{group}/cancel": {
    id: "cancelGroup",
    tag: "Jobs",
    summary: "Deletes a group and its `whenDone` job. The group's jobs still run",
    responses: { 200: response.GROUP_REF },
    errors: ["not-supported", "unknown-group"],
  },
  "GET /v1/queues/{queue}/counts": {
    id: "countJobs",
    tag: "Queues",
    summary: "Returns how many jobs are ready, delayed, running and failed",
    responses: { 200: response.JOB_COUNTS },
    errors: ["not-supported"],
  },
  "GET /v1/queues/{queue}/problems": {
    id: "listProblems",
    tag: "Queues",
    summary: "Returns failures, retries, blocked runs and steps not undone, grouped by step and cause",
    description: "If jobs are late, it also tests whether the broker accepts writes.",
    responses: { 200: response.PROBLEMS },
  },
  "GET /v1/queues/{queue}/{state}": {
    id: "listJobs",
    tag: "Jobs",
    summary:
      "Returns the jobs that are `ready`, `delayed`, `running` (or `held`), `failed` (or `dead`) or `done`",
    description:
      "`search` looks in ids, keys and errors, and ignores case. `error` selects a group of `problems`. `key` selects the jobs of exactly that key. Without it, `newest` puts the newest dead letters first. For pages, use no other filter than `key`. Send an empty `cursor` first, and then the one from each response.",
    parameters: PEEK_PARAMETERS,
    responses: { 200: response.JOBS },
    errors: ["too-large", "not-supported"],
  },
  "POST /v1/queues/{queue}/redrive": {
    id: "redrive",
    tag: "Queues",
    summary: "Makes dead letters ready again",
    description:
      "Use one of `refs`, `ids` and `limit`. Without them, all dead letters are made ready. Each id takes one request to the broker, or two for a run. If a Worker runs out of requests, the status is 503: send the `remaining` ids again.",
    options: REDRIVE_OPTIONS,
    responses: { 200: response.REDRIVEN },
    errors: ["no-dead-letter", "not-supported", "run-refused"],
  },
  "POST /v1/queues/{queue}/delete": {
    id: "deleteJobs",
    tag: "Queues",
    summary: "Deletes exactly the listed jobs that `refs` name",
    description: "Unfinished runs are cancelled instead. Send the `left` refs again.",
    options: DELETE_OPTIONS,
    responses: { 200: response.DELETED_JOBS },
    errors: ["not-supported"],
  },
  "POST /v1/queues/{queue}/retry-now": {
    id: "retryNow",
    tag: "Queues",
    summary: "Makes a page of the jobs and steps ready that wait for a retry",
    description:
      "`key`, `search` and `error` select jobs as in their list. `tag`, `step`, `since` and `until` select runs as in theirs. While the response has a `cursor`, send that with the same filter for the next page. Attempts and limits stay.",
    options: RETRY_OPTIONS,
    responses: { 200: response.CHANGED_RUNS },
    errors: ["not-supported"],
  },
  "POST /v1/queues/{queue}/clear": {
    id: "clearQueue",
    tag: "Queues",
    summary: "Deletes all jobs in the given states",
    options: CLEAR_OPTIONS,
    responses: { 200: response.CLEARED },
    errors: ["not-supported"],
  },
  "POST /v1/queues/{queue}/pause": {
    id: "pauseQueue",
    tag: "Queues",
    summary: "Pauses the queue, or one `key`, until you resume it or `forMs` have passed",
    description: "`for` takes a duration such as `10m`.",
    options: PAUSE_OPTIONS,
    responses: { 200: response.PAUSED },
    errors: ["not-supported", "too-large"],
  },
  "POST /v1/queues/{queue}/resume": {
    id: "resumeQueue",
    tag: "Queues",
    summary: "Ends the pause of the queue, or of one `key`",
    options: RESUME_OPTIONS,
    responses: { 200: response.PAUSED },
    errors: ["not-supported"],
  },
  "GET /v1/queues/{queue}/paused-keys": {
    id: "listPausedKeys",
    tag: "Queues",
    summary: "Returns the queue's paused keys, and the keys with a limit of their own",
    responses: { 200: response.PAUSED_KEYS },
    errors: ["not-supported"],
  },
  "POST /v1/queues/{queue}/limits": {
    id: "setLimits",
    tag: "Queues",
    summary: "Replaces the queue's limits, until a worker starts and applies the limits in your code",
    description: "`{}` removes all limits. A rate's `per` takes a duration such as `10s`.",
    options: LIMITS_OPTIONS,
    responses: { 200: response.LIMITED },
    errors: ["not-supported"],
  },
  "POST /v1/queues/{queue}/limit-key": {
    id: "limitKey",
    tag: "Queues",
    summary: "Gives one `key` a limit of its own, which outlasts deploys",
    description:
      "Without `running` and `rate`, it removes the key's limit. A rate's `per` takes a duration such as `10s`.",
    options: KEY_LIMIT_OPTIONS,
    responses: { 200: response.KEY_LIMITED },
    errors: ["not-supported", "too-large"],
  },
  "GET /v1/queues/{queue}/schedules": {
    id: "listSchedules",
    tag: "Schedules",
    summary: "Returns the queue's schedules",
    description:
      "With any parameter, it returns a page of `limit` schedules, by default 100. `search` is a part of the name. `due` selects those whose time has come, earliest first, and has one page.",
    parameters: SCHEDULES_PARAMETERS,
    responses: { 200: response.SCHEDULES },
    errors: ["not-supported"],
  },
  "POST /v1/queues/{queue}/schedules/{name}/set": {
    id: "setSchedule",
    tag: "Schedules",
    summary: "Creates or changes a schedule, with either `cron` or `every`",
    options: SCHEDULE_OPTIONS,
    responses: { 200: response.CHANGED_SCHEDULE },
    errors: ["not-supported"],
  },
  "POST /v1/queues/{queue}/schedules/{name}/pause": {
    id: "pauseSchedule",
    tag: "Schedules",
    summary: "Pauses the schedule until you resume it",
    responses: { 200: response.CHANGED_SCHEDULE },
    errors: ["not-supported"],
  },
  "POST /v1/queues/{queue}/schedules/{name}/resume": {
    id: "resumeSchedule",
    tag: "Schedules",
    summary: "Resumes the schedule, and skips the jobs that were due during the pause",
    responses: { 200: response.CHANGED_SCHEDULE },
    errors: ["not-supported"],
  },
  "POST /v1/queues/{queue}/schedules/{name}/trigger": {
    id: "triggerSchedule",
    tag: "Schedules",
    summary: "Enqueues the schedule's job now",
    responses: { 200: response.TRIGGERED_SCHEDULE },
    errors: ["not-supported"],
  },
  "POST /v1/queues/{queue}/schedules/{name}/remove": {
    id: "removeSchedule",
    tag: "Schedules",
    summary: "Deletes the schedule. If your code declares it, the next worker to start recreates it",
    responses: { 200: response.CHANGED_SCHEDULE },
    errors: ["not-supported"],
  },
  "POST /v1/doctor": {
    id: "doctor",
    tag: "Worker",
    summary: "Tries the broker's features in temporary queues, and says how to fix each problem",
    description:
      "A response ends early when the host's requests or 30 seconds are used up, and then has a `cursor`. With the header `eddy-progress: true`, it ends after each check that sends jobs.",
    options: DOCTOR_OPTIONS,
    responses: { 200: response.DOCTOR_REPORT },
    errors: [],
  },
  "POST /v1/move": {
    id: "move",
    tag: "Worker",
    summary: "Internal: `eddy move` uses this to reach the app's broker. Do not call it yourself",
    description:
      "`call` names a broker method to run. Without `call`, the response describes the broker. Arguments and results may change with each release.",
    options: MOVE_OPTIONS,
    responses: { 200: response.MOVE_REPLY },
    errors: ["unknown-queue"],
  },
  "POST /v1/drain": {
    id: "drain",
    tag: "Worker",
    summary: "Runs jobs until none is left or a limit is reached, and returns a report",
    description:
      "It can wait for jobs that are due soon, until `maxWaitMs` after its start. With 0 it never waits. If `stopped` is `limits`, call it again later. `maxTime` and `maxWait` take durations such as `10s`.",
    options: DRAIN_OPTIONS,
    responses: { 200: response.COMPONENTS.DrainReport },
    errors: ["unknown-queue", "draining", "not-supported"],
  },
};
