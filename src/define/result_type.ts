/**
 * The type of a handler's result, as a queue carries it.
 *
 * @module
 */
import type { StepResult } from "./step_result.ts";

/** A queue whose handler returns `Result`. */
export interface Returning<Result = unknown> {
  /** Exists only for the compiler. */
  readonly "~result"?: { readonly type: Result };
}

// biome-ignore lint/suspicious/noConfusingVoidType: the result of a handler that returns nothing
type Nothing = void;

/** The result of a workflow, which comes back as it went in. */
export interface Exact<Result> {
  /** Exists only for the compiler. */
  readonly "~exact": Result;
}

/** A handler's result as JSON leaves it: a `Date` becomes a string, and no result becomes `null`. */
export type JobResult<Result> = unknown extends Result
  ? unknown
  : Result extends Exact<infer Value>
    ? Value
    : Result extends Nothing
      ? null
      : StepResult<Result>;

/** The values that a handler may return. Nothing is among them, for `return job.retry()`. */
export type HandlerReturn<Result> = Result | Nothing | PromiseLike<Result | Nothing>;

/** Rejects a handler that returns nothing on every path, if its queue declares a result. */
export type SomeResult<Result, Returned> = undefined extends Result
  ? unknown
  : [Awaited<Returned>] extends [Nothing]
    ? (job: never) => Result | PromiseLike<Result>
    : unknown;
