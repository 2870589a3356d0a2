/**
 * The parts that commands about a single job share: `COMMAND QUEUE ID`.
 *
 * @module
 */

import { isJobId, type JobState } from "../../src/broker.ts";
import { UnknownJobError } from "../../src/errors.ts";
import { expectedId } from "../../src/job/enqueue/new_jobs.ts";
import { storedId } from "../../src/names.ts";
import type { ChangedJob } from "../../src/workflow/control.ts";
import { FAILED_HELP } from "./command.ts";
import { CommandError, UsageError } from "./input/flags.ts";

export const ONE_ID = {
  rest: "ID",
  exits: { 1: `the queue has no such job, or the command ${FAILED_HELP}` },
  check({ rest }: { readonly rest: readonly string[] }): void {
    const [id, ...others] = rest;
    if (id === undefined) throw new UsageError("Missing argument: ID");
    if (others.length > 0) throw new UsageError("Too many arguments: expected one QUEUE and one ID");
    if (isJobId(storedId(id))) return;
    throw new UsageError(`Invalid ID: expected ${expectedId(id)}`);
  },
} as const;

/** The arguments of a signal or a message. */
export const NAMED_VALUE = {
  rest: "ID NAME [VALUE]",
  check({ rest }: { readonly rest: readonly string[] }): void {
    ONE_ID.check({ rest: rest.slice(0, 1) });
    if (!rest[1]) throw new UsageError("Missing argument: NAME");
    if (rest.length > 3) throw new UsageError("Too many arguments: put quotes around VALUE");
    parseValue(rest[2]);
  },
} as const;

export function parseValue(text = "true", name = "VALUE"): unknown {
  try {
    return JSON.parse(text);
  } catch {
    throw new UsageError(`Invalid ${name}: expected JSON, such as 42, '"yes"' or '{"plan":"pro"}'`);
  }
}

/** Returns the error for a job that is not in the queue. */
export function noSuchJob(queue: string, id: string): CommandError {
  return new CommandError(new UnknownJobError(queue, id).message);
}

/**
 * Returns the state that a job was in before it was changed.
 *
 * @throws {CommandError} when nothing was changed.
 */
export function changedFrom(
  { was: state, run }: ChangedJob,
  queue: string,
  id: string,
): Exclude<JobState, "done"> {
  if (state === undefined) throw noSuchJob(queue, id);
  if (state === "done")
    throw new CommandError(`Job "${id}" is ${run ?? state} already, so nothing was changed`);
  return state;
}
