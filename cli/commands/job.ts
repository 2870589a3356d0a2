/**
 * `job`: shows everything that is known of one job.
 *
 * @module
 */

import { EXPIRES_HEADER } from "../../src/enqueue/new_jobs.ts";
import { detailsOf, type JobDetails } from "../../src/enqueue/single_jobs.ts";
import type { JobFailure } from "../../src/errors.ts";
import { shownWithBody } from "../../src/http/queues.ts";
import { storedId } from "../../src/names.ts";
import { shownDuration } from "../duration.ts";
import { withoutOwnCode } from "../log.ts";
import { noSuchJob, ONE_ID } from "../one_job.ts";
import { PEEK_FLAGS } from "../peeking.ts";
import { printable, shownMoment } from "../printable.ts";
import { defineQueueCommand } from "../queue_command.ts";

export default defineQueueCommand({
  ...ONE_ID,
  name: "job",
  summary: "Show what became of a job",
  about: `Shows the job's state and attempts, why its last attempt failed, and what its handler reported. A job that is done
is only there if its handler has the option keepDone.`,
  flags: { bodies: PEEK_FLAGS.bodies },
  async run({ queue, io, platform, able, maxAttempts }, { flags, rest }) {
    const [id = ""] = rest;
    const found = await able("looking up single jobs", queue.find)(storedId(id));
    if (found === undefined) throw noSuchJob(queue.name, id);
    const job = detailsOf(queue.name, found);
    const fields = shownWithBody(job, flags.bodies);
    if (flags.json) {
      io.out(JSON.stringify(fields));
      return 0;
    }
    const body = fields.body ?? fields.bodyBase64;
    const rows = [
      ...rowsOf(job, maxAttempts, platform.wallNow()),
      ["body", ...(body === undefined ? [] : [String(body)])],
    ];
    for (const [name = "", ...lines] of rows) {
      for (const [i, line] of lines.entries()) {
        io.out(printable(`${(i === 0 ? name : "").padEnd(10)}${line}`));
      }
    }
    return 0;
  },
});

/** Returns the name and the lines of each fact. A fact without lines is unknown. */
export function rowsOf(job: JobDetails, maxAttempts: number | undefined, now: number): string[][] {
  const { failure, failures = [], progress, result } = job;
  // Headers' values may be secret, so only their names are shown.
  const { [EXPIRES_HEADER]: expiresMs, ...headers } = job.headers;
  const when = (at: number | undefined) =>
    at === undefined ? [] : [`${fromNow(at, now)}, ${shownMoment(at)}`];
  const group = (ref: JobDetails["memberOf"]) =>
    ref === undefined ? [] : [`group ${ref.id} of ${ref.queue}`];
  const json = (value: unknown) => (value === undefined ? [] : [JSON.stringify(value)]);
  return [
    ["id", job.id],
    ["state", job.state],
    ["attempts", `${job.attempts}${maxAttempts === undefined ? "" : ` of ${maxAttempts}`}`],
    ["priority", job.priority],
    ["key", ...(job.key === undefined ? [] : [job.key])],
    ["member of", ...group(job.memberOf)],
    ["waits for", ...group(job.waitsFor)],
    ["group", ...json(job.group)],
    ["headers", ...Object.keys(headers)],
    ["enqueued", ...when(job.enqueuedAt)],
    ["expires", ...when(expiresMs === undefined ? undefined : job.enqueuedAt + Number(expiresMs))],
    ["due", ...when(job.dueAt)],
    ["died", ...when(job.diedAt)],
    ["done", ...when(job.doneAt)],
    ["progress", ...json(progress)],
    ["steps", ...Object.entries(job.steps).map(([name, value]) => `${name}: ${JSON.stringify(value)}`)],
    ["notes", ...job.notes.map(({ at, text }) => `${fromNow(at, now)}: ${text}`)],
    ["result", ...(job.resultLost === undefined ? json(result) : [job.resultLost])],
    ["failed", ...failures.map((one) => `attempt ${one.attempt}, ${fromNow(one.at, now)}: ${one.message}`)],
    ["failure", ...(failure === undefined ? [] : failureLines(failure, now))],
  ];
}

function failureLines({ attempt, at, message, stack }: JobFailure, now: number): string[] {
  // The stack begins with the message.
  return [`attempt ${attempt}, ${fromNow(at, now)}`, ...withoutOwnCode(stack ?? message)];
}

/** Returns a time as a reader thinks of it: `5m ago`, `in 2h`. */
function fromNow(at: number, now: number): string {
  return at > now ? `in ${shownDuration(at - now)}` : `${shownDuration(now - at)} ago`;
}
