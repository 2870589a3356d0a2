/**
 * The errors of the HTTP API. The OpenAPI document lists them for each route.
 *
 * @module
 */

/** Each code with its status and its meaning. */
export const ERRORS = {
  "invalid-option": [400, "a header, parameter or option is invalid"],
  "malformed-json": [400, "the options or the signal in the body are not JSON"],
  "cut-off": [400, "the request ended before its body was complete, or the caller stopped waiting"],
  "invalid-host": [400, "the header `Host` is missing or malformed"],
  "partition-required": [400, "the app has partitions, and the path names none. `partitions` lists them"],
  unauthorized: [401, "the token is missing or wrong"],
  "not-loopback": [403, "the API has no token, and the request's `Host` is not this machine"],
  forbidden: [403, "the `authorize` function of `jobs.dashboard()` refused the caller"],
  "read-only": [403, "the read token does not allow this"],
  "other-origin": [403, "the API has no token, and the request is from a web page of another origin"],
  "not-found": [404, "the API does not have this path"],
  "unknown-queue": [404, "the worker has no queue of this name. `queues` lists its queues"],
  "unknown-job": [
    404,
    "the queue has no job with this id. With `keepDone`, `end` says if it was cancelled or has expired",
  ],
  "unknown-group": [404, "the queue has no group with this id. It may have ended"],
  "unknown-schedule": [404, "the queue has no schedule with this name"],
  "unknown-partition": [404, "no partition matches the name or key in the path"],
  "no-dead-letter": [404, "none of the `ids` is a dead letter"],
  "wrong-method": [405, "the path does not support the method. `allow` lists the supported methods"],
  "id-taken": [409, "a job of another key has the id, so the job was not stored or changed"],
  "stale-ref": [409, "the job that `ref` named has moved on, so nothing was changed"],
  "job-done": [409, "the job is done, so it cannot be cancelled or started"],
  "job-failed": [409, "the job has no result, because it is a dead letter. `failure` says why"],
  "job-cancelled": [409, "the job has no result, because it was cancelled or has expired"],
  "run-refused": [409, "the run's status does not allow this, or the job is not a run. `error` says why"],
  "result-lost": [409, "the job is done, but its result was too large or not serializable"],
  draining: [409, "another `POST /v1/drain` is still running. Wait for its report"],
  "too-large": [413, "the body or the request is too large"],
  encoded: [415, "the body is compressed. Send it uncompressed"],
  "invalid-body": [422, "the job's body does not fit the queue's schema"],
  "inbox-full": [429, "the run has too many unread messages. Send the message again later"],
  internal: [500, "the request failed inside the server. Its log says why"],
  "not-supported": [501, "the broker cannot do this"],
  "broker-failed": [503, "the broker failed. Try again"],
  "broker-refused": [
    503,
    "the broker denies access, or its settings could lose jobs. Fix that before you retry",
  ],
  "not-configured": [503, "on Cloudflare Workers: a variable or secret is not set. `error` says which"],
  starting: [503, "the worker has not started yet. Try again in a moment"],
  "result-timeout": [504, "the job has no result yet. Ask again"],
} as const satisfies Readonly<Record<string, readonly [status: number, meaning: string]>>;

export type ErrorCode = keyof typeof ERRORS;
