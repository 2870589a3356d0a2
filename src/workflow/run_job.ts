/**
 * The access that a run has to the job that carries it.
 *
 * @module
 */

import type { Delivery } from "../broker.ts";
import type { Run, Step } from "../define/run.ts";
import type { JobHeaders } from "../job/enqueue/headers.ts";
import type { ContextScope } from "../job/running/app_context.ts";
import type { JobSpending } from "../job/running/job_budget.ts";
import type { StepHooks } from "./step_hooks.ts";

export interface RunJob
  extends Pick<Run, "id" | "queue" | "body" | "key" | "tags" | "headers" | "enqueuedAt" | "group" | "log"> {
  readonly delivery: Delivery;
  /** When the broker was asked for the delivery, in Unix milliseconds. */
  readonly claimedAt: number;
  /** When the broker's reply came. */
  readonly receivedAt: number;
  readonly scope: ContextScope | undefined;
  readonly pauseKey: Step["pauseKey"];
  readonly spending: JobSpending | undefined;
  readonly stepHooks: StepHooks;
  /** Returns the app's headers for a job that the calling code creates. The job's own fill the gaps. */
  headersForNewJob(): JobHeaders | undefined;
  /** Has the broker store the run's changes within this time. */
  save(withinMs: number, isForOnlookers: boolean): void;
  /** Brings the new end of the run's stream to its readers. */
  wrote(): void;
}
