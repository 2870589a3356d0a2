/**
 * `job`: shows everything that is known of one job.
 *
 * @module
 */

import { describeNotUndone } from "../../../src/define/failed_job.ts";
import type { JobEnd } from "../../../src/errors.ts";
import { EXPIRES_HEADER } from "../../../src/job/enqueue/new_jobs.ts";
import {
  attemptNumbers,
  NO_OUTCOME,
  type PastAttempts,
  pastAttemptsOf,
} from "../../../src/job/past_attempts.ts";
import { statusOf } from "../../../src/job/status.ts";
import type { JobDetails } from "../../../src/producer/single_jobs.ts";
import { shownDuration } from "../../../src/util/duration_text.ts";
import { CommandError } from "../input/flags.ts";
import { noSuchJob, ONE_ID } from "../one_job.ts";
import { journalLines } from "../output/journal.ts";
import { PEEK_FLAGS } from "../output/peeking.ts";
import { printable, printableJson, shortened, shownMoment } from "../output/printable.ts";
import { foldedStack } from "../output/stack_trace.ts";
import { continuesAt, shownAttempts, shownJobRef, shownReason, shownWaits } from "../output/states.ts";
import { defineQueueCommand } from "../queue_command.ts";

export default defineQueueCommand({
  ...ONE_ID,
  name: "job",
  summary: "Show what became of a job",
  about: `Shows the job's state and attempts, why its last attempt failed, and what its handler reported. A job that is done,
cancelled or expired is only there if its handler has the option keepDone.

For the run of a workflow it also shows the journal: each call with its start, duration, and value or error. In the bars, █ is
work, ─ is a wait, and ┄ is a wait that is drawn shorter than it was. Values and errors are cut after 100 characters,
except with --json.`,
  flags: {
    bodies: PEEK_FLAGS.bodies,
    journal: { kind: "switch", help: "print only the run's journal as JSON, with its body and all values" },
  },
  async run({ queue, io, platform, maxAttempts }, { flags, rest }) {
    const [id = ""] = rest;
    if (flags.journal) {
      const journal = await queue.journal(id);
      if (journal === undefined)
        throw new CommandError(`Queue ${queue.name} has no run "${id}" that has begun`);
      io.out(printableJson(journal));
      return 0;
    }
    const job = await queue.jobOrEnd(id, flags.bodies);
    const now = platform.wallNow();
    const print = (json: object, rows: readonly string[][]): 0 => {
      if (flags.json) io.out(printableJson(json));
      else
        for (const [name = "", ...lines] of rows)
          for (const [i, line] of lines.entries())
            io.out(printable(`${(i === 0 ? name : "").padEnd(10)}${line}`));
      return 0;
    };
    if ("state" in job) {
      const body = job.body ?? job.bodyBase64;
      return print(job, [
        ...rowsOf(job, maxAttempts, now),
        ["body", ...(body === undefined ? [] : [String(body)])],
      ]);
    }
    if (job.end === undefined) throw noSuchJob(queue.name, id);
    return print({ queue: queue.name, id, end: job.end }, rowsOfEnd(id, job.end, now));
  },
});

function rowsOfEnd(id: string, { outcome, at, enqueuedAt, attempts, key }: JobEnd, now: number): string[][] {
  return [
    ["id", id],
    ["state", outcome],
    ["attempts", String(attempts)],
    ["key", ...(key === undefined ? [] : [key])],
    ["enqueued", shownTime(enqueuedAt, now)],
    ["ended", shownTime(at, now)],
  ];
}

/** Returns the name and the lines of each fact. A fact without lines is unknown. */
export function rowsOf(
  job: Omit<JobDetails, "body">,
  maxAttempts: number | undefined,
  now: number,
): string[][] {
  // The HTTP API shows no notes to a read token.
  const { failure, notes = [], signals = {}, parent, enqueuedBy, progress, result, run } = job;
  // Headers' values may be secret, so only their names are shown.
  const { [EXPIRES_HEADER]: expiresMs, ...headers } = job.headers;
  const when = (at: number | undefined) => (at === undefined ? [] : [shownTime(at, now)]);
  const group = (ref: JobDetails["memberOf"]) =>
    ref === undefined ? [] : [`group ${ref.id} of ${ref.queue}`];
  const json = (value: unknown) => (value === undefined ? [] : [JSON.stringify(value)]);
  const byName = (values: object) =>
    Object.entries(values).map(([name, value]) => `${name}: ${JSON.stringify(value)}`);
  const attempts = shownAttempts(job, maxAttempts);
  const failedStep = job.state === "dead" && failure?.step !== undefined ? ` in step "${failure.step}"` : "";
  return [
    ["id", job.id],
    ["state", statusOf(job) + failedStep, ...(run?.reason ? [shownReason(run)] : [])],
    ["attempts", ...(attempts === undefined ? [] : [attempts])],
    ["priority", job.priority],
    ["key", ...(job.key === undefined ? [] : [job.key])],
    ["tags", ...(job.tags ?? [])],
    ["member of", ...group(job.memberOf)],
    ["parent", ...(parent === undefined ? [] : [shownJobRef(parent)])],
    ["from", ...(enqueuedBy && !parent ? [shownJobRef(enqueuedBy)] : [])],
    ["waits for", ...group(job.waitsFor), ...shownWaits(job)],
    ["pending", ...(run?.pending ? [run.pending] : [])],
    ["remains", ...(run?.notUndone ?? []).map(describeNotUndone)],
    ["signals", ...byName(signals)],
    [
      "inbox",
      ...(run?.inbox ?? []).map(
        ({ name, value = null, sentAt }) =>
          `${name}, ${fromNow(sentAt, now)}: ${shortened(JSON.stringify(value))}`,
      ),
    ],
    ["group", ...json(job.group)],
    ["headers", ...Object.keys(headers)],
    ["enqueued", ...when(job.enqueuedAt)],
    ["expires", ...when(expiresMs === undefined ? undefined : job.enqueuedAt + Number(expiresMs))],
    ["due", ...when(run?.status === "paused" ? undefined : continuesAt(job))],
    ["ended", ...when(job.diedAt)],
    [run ? "ended" : "done", ...when(job.doneAt)],
    ["progress", ...json(progress)],
    run ? ["journal", ...journalLines(run, now, failure?.stack)] : ["steps", ...byName(job.steps)],
    ["notes", ...notes.map(({ at, text }) => `${fromNow(at, now)}: ${text}`)],
    ["result", ...(job.resultLost === undefined ? json(result) : [job.resultLost])],
    ...pastAttemptsOf(job).map((attempts) => attemptsRow(attempts, now)),
  ];
}

function attemptsRow({ numbers, failure }: PastAttempts, now: number): string[] {
  if (failure === undefined) return ["unknown", `${attemptNumbers(numbers)}: ${NO_OUTCOME}`];
  const { at, message, stack, step } = failure;
  const place = step === undefined ? "" : `step "${step}", `;
  const times = numbers.length > 1 ? `${numbers.length} times, last ` : "";
  const title = `${place}${attemptNumbers(numbers)}, ${times}${fromNow(at, now)}`;
  // The stack begins with the message.
  return ["failure", title, ...foldedStack(stack ?? message)];
}

function shownTime(at: number, now: number): string {
  return `${fromNow(at, now)}, ${shownMoment(at)}`;
}

/** Returns a time as a reader thinks of it: `5m ago`, `in 2h`. */
function fromNow(at: number, now: number): string {
  return at > now ? `in ${shownDuration(at - now)}` : `${shownDuration(now - at)} ago`;
}
