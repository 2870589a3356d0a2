/**
 * Workflows: their options, and their defaults.
 *
 * @module
 */
import * as v from "valibot";
import { InvalidOptionError } from "../errors.ts";
import { type Duration, duration, durationMs } from "../util/duration.ts";
import { callable, flag, invalid, isRecord, options, validate, validateValue } from "../util/validate.ts";
import { DEFAULT_RETRIES } from "./backoff_options.ts";
import type { QueueName } from "./enqueue_options.ts";
import { type HandlerOptions, type RetrySettings, resolveStepOptions } from "./options.ts";
import type { Run, RunStepOptions } from "./run.ts";

export interface WorkflowOptions
  extends Omit<HandlerOptions, "maxAttempts" | "backoff" | "timeout" | "keepDone"> {
  /** The number of runs that a worker executes at the same time. Waiting runs do not count. Default 10. */
  readonly concurrency?: number;
  /** The attempts of each step. Default 16. */
  readonly maxAttempts?: number;
  /** The delays between attempts. Default: they double from a second to ten minutes, over an hour in all. */
  readonly backoff?: RunStepOptions["backoff"];
  /** The longest time of one attempt of a step. Default ten minutes. */
  readonly timeout?: Duration;
  /** The longest time of a run, from its start. After it, the run is undone and fails. By default unlimited. */
  readonly deadline?: Duration;
  /**
   * True if the code outside steps may run again in each replay. While no call is open, it may then await
   * anything, with the attempts and the timeout of a step. Names of steps and children must not repeat. If
   * a replay returns early, or a read has no attempts left, the run ends there.
   */
  readonly allowReads?: boolean;
  /** Which runs keep their record and their id after they have ended. Default 7 days, and 100,000 runs. */
  readonly keepDone?: HandlerOptions["keepDone"];
}

export interface StepSettings extends RetrySettings {
  readonly timeoutMs: number;
  readonly isHidden?: true | undefined;
}

/** A workflow's function with its checked options. */
export interface Workflow {
  readonly fn: (run: Run) => unknown;
  readonly steps: StepSettings;
  readonly deadlineMs: number | undefined;
  readonly allowsReads?: boolean;
}

/** The job that a worker passes to a workflow's handler. */
export interface RunsWorkflows {
  runWorkflow(workflow: Workflow): Promise<unknown>;
}

const DEFAULT_STEPS: StepSettings = {
  maxAttempts: DEFAULT_RETRIES.maxAttempts,
  retryDelayMs: undefined,
  timeoutMs: 600_000,
};
const WEEK_MS = 7 * 86_400_000;
/** A run is a dead letter after its worker has crashed this often in a row without storing anything. */
export const MAX_CRASHES = 10;

const ANY = v.optional(v.unknown());
const STEP = options({
  maxAttempts: ANY,
  backoff: ANY,
  timeout: v.optional(duration(1)),
  undo: v.optional(callable()),
  hidden: v.optional(flag),
});

/** Returns a workflow, and the options of the handler that carries it out. */
export function resolveWorkflow(
  queue: QueueName,
  fn: unknown,
  given: WorkflowOptions,
): { readonly workflow: Workflow; readonly options: HandlerOptions } {
  const purpose = `for queue ${queue.name}`;
  const checked = validateValue("workflow", callable<Workflow["fn"]>(), fn, purpose);
  if (!isRecord(given)) throw invalid("options", given, purpose, "expected an object");
  const {
    maxAttempts,
    backoff,
    timeout,
    deadline,
    allowReads = false,
    keepDone = {},
    concurrency = 10,
    ...rest
  } = given;
  const workflow = {
    fn: checked,
    steps: resolveStep({ maxAttempts, backoff, timeout }, DEFAULT_STEPS, purpose),
    deadlineMs: deadline === undefined ? undefined : durationMs("deadline", deadline, purpose),
    allowsReads: validateValue("allowReads", flag, allowReads, purpose),
  };
  const kept = isRecord(keepDone)
    ? { most: 100_000, ...keepDone, ...(keepDone.for === undefined && { for: WEEK_MS }) }
    : keepDone;
  // One more delivery lets a run that keeps crashing name the work that it leaves behind.
  return { workflow, options: { ...rest, concurrency, maxAttempts: MAX_CRASHES + 1, keepDone: kept } };
}

/** @throws {InvalidOptionError} if `dedupeWindow` ends while a run's record still holds its id. */
export function assertWindowHasEffect(
  windowMs: number,
  { keepDone }: Pick<HandlerOptions, "keepDone">,
  purpose: string,
): void {
  if (windowMs < durationMs("keepDone.for", keepDone?.for ?? 0, purpose))
    throw new InvalidOptionError(
      `The dedupeWindow ${purpose} would have no effect, because a run keeps its id for as long as keepDone keeps the run, by default 7 days. Remove dedupeWindow, or give the workflow keepDone: { for } with the same time`,
    );
}

/** Checks a step's options, and fills in those of its workflow. */
export function resolveStep(given: unknown, defaults: StepSettings, purpose: string): StepSettings {
  const { maxAttempts, backoff, timeout, hidden } = validate(STEP, given, purpose);
  return {
    ...resolveStepOptions({ maxAttempts, backoff }, defaults, purpose),
    timeoutMs: timeout ?? defaults.timeoutMs,
    isHidden: hidden || undefined,
  };
}
