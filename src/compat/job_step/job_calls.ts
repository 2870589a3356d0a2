/**
 * The engine of `job.step`. It connects a handler's calls of steps and waits to its job, and makes the promises
 * that they return. It gets no new features: those go to `workflow/`.
 *
 * @module
 */
import { type Delivery, supports, type Verdict } from "../../broker.ts";
import { OutOfBudgetError } from "../../errors.ts";
import { CallPromise } from "../../job/running/call_promise.ts";
import type { Ending, Engine } from "../../job/running/engine.ts";
import type { JobSpending } from "../../job/running/job_budget.ts";
import type { Outcome } from "../../job/running/outcome.ts";
import type { SavedWork } from "../../job/running/saved_work.ts";
import { hasWaited } from "../../job/saved.ts";
import type { Log } from "../../log.ts";
import { never } from "./steps/call.ts";
import { Steps, type StepsDeps } from "./steps/steps.ts";
import type { WaitCalls } from "./waits/calls.ts";
import { Waits, type WaitsDeps } from "./waits/waits.ts";

interface CallingJob {
  readonly delivery: Delivery;
  readonly deadline: number;
  readonly work: SavedWork;
  readonly log: Log;
  readonly spending: JobSpending | undefined;
  readonly abortReason: Error | undefined;
  readonly aborting: { noteCall(): void };
}

interface JobCallsDeps
  extends Pick<StepsDeps, "followUps" | "store" | "mayBeLost">,
    Pick<WaitsDeps, "context" | "leave" | "headersForNewJob"> {
  readonly hasEnded: () => boolean;
}

export class JobCalls implements Engine {
  /** Undefined until a step or a wait begins. */
  steps: Steps | undefined;
  /** Undefined until a wait begins. */
  waits: Waits | undefined;
  readonly #job: CallingJob;
  readonly #deps: JobCallsDeps;

  constructor(job: CallingJob, deps: JobCallsDeps) {
    this.#job = job;
    this.#deps = deps;
  }

  get work(): SavedWork {
    return this.#job.work;
  }

  callFailed(): void {
    this.steps?.spoilResult();
  }

  wentOn(): void {
    this.waits?.handlerWentOn();
  }

  outcome(ended: Outcome, afterAbort: () => Outcome | undefined): Outcome | undefined {
    const { steps, waits } = this;
    return (
      steps?.outcome ??
      waits?.outcomeBefore(ended, this.#job.abortReason) ??
      afterAbort() ??
      waits?.outcomeAfter(ended)
    );
  }

  complete(verdict: Verdict, outcome: Outcome): Ending {
    const hasWaits = this.waits !== undefined || hasWaited(this.#job.delivery);
    const canWait = supports(this.#deps.context.broker, "signals");
    return { verdict: hasWaits && canWait ? this.allWaits.complete(verdict, outcome) : verdict, outcome };
  }

  wait<T>(
    what: string,
    start: (calls: WaitCalls, caller: CallPromise<unknown>) => Promise<unknown>,
  ): Promise<T> {
    return this.call((caller) =>
      // A branch that outlived the handler stays here, as it would have if it had come earlier.
      this.#deps.hasEnded() || (this.steps?.isClosed && !this.steps.isInStep)
        ? never()
        : this.allWaits.call(what, caller, (calls) => start(calls, caller)),
    );
  }

  call<T>(start: (caller: CallPromise<unknown>) => Promise<unknown>): Promise<T> {
    const job = this.#job;
    if (this.isLeftBehind()) return never();
    job.aborting.noteCall();
    const promise = CallPromise.of(start);
    // A call that was refused before any step began is an ordinary rejection.
    if (this.steps === undefined && job.abortReason === undefined) return promise as Promise<T>;
    const returned = (): void => this.waits?.parking.returned(promise);
    promise.onEnd(returned, (error) => {
      if (error instanceof OutOfBudgetError && job.spending) job.spending.refusal ??= error;
      this.steps?.stepThrew(promise, error);
      returned();
    });
    return promise as Promise<T>;
  }

  /** True if the caller is a branch of a handler whose job waits. The next run makes the call. */
  isLeftBehind(): boolean {
    this.waits?.handlerWentOn();
    return this.waits?.isSuspended === true;
  }

  get allSteps(): Steps {
    const job = this.#job;
    this.steps ??= new Steps({
      ...this.#deps,
      platform: this.#deps.context.platform,
      work: job.work,
      log: job.log,
      spend: (call) => job.spending?.step(call) ?? call(),
    });
    if (job.abortReason !== undefined) this.steps.stop(job.abortReason);
    return this.steps;
  }

  get allWaits(): Waits {
    const job = this.#job;
    this.waits ??= new Waits({
      ...this.#deps,
      delivery: job.delivery,
      deadline: job.deadline,
      isFetching: () => (job.spending?.inFlight ?? 0) > 0,
      work: job.work,
      steps: this.allSteps,
      log: job.log,
    });
    return this.waits;
  }
}
