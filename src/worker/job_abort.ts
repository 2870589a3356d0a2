/**
 * A job's abort signal, and what its handler can have seen of it. `interruptions.ts` decides by that.
 *
 * @module
 */
import type { FollowUp } from "../broker.ts";
import { OutOfBudgetError } from "../errors.ts";
import type { Log } from "../log.ts";

/** A call of `job.step` whose function runs. */
interface RunningStep {
  hasSignal: boolean;
}

/** The calls of `job.step`, as far as an abort concerns them. */
interface AbortedSteps {
  /** The step whose function is the calling code, if that is known. */
  readonly runningStep: RunningStep | undefined;
  readonly openWork: number;
  isRunning(step: RunningStep): boolean;
  abort(reason: Error, isShared: boolean): void;
}

interface AbortedJob {
  readonly steps: AbortedSteps | undefined;
  readonly log: Log;
  readonly refusal: OutOfBudgetError | undefined;
}

export class JobAbort {
  /** Set once the signal is aborted. */
  reason: Error | undefined;
  /** True if the handler called `job.retry` after the abort. */
  hasRetry = false;
  /** True if the handler answered the abort by enqueuing the rest to its own queue. */
  hasContinuation = false;
  readonly #job: AbortedJob;
  /** One signal for each step that has taken one. The key is undefined for code outside of steps. */
  readonly #controllers = new Map<RunningStep | undefined, AbortController>();
  /** Set if `job.fetch` was used. */
  #fetchController: AbortController | undefined;
  /** True if the abort has made a request, a step or a wait fail. */
  #hasFailedCall = false;

  constructor(job: AbortedJob) {
    this.#job = job;
  }

  /** Returns the signal. The calling step, or else the whole handler, can now see an abort unnoticed. */
  takeSignal(): AbortSignal {
    const step = this.#job.steps?.runningStep;
    if (step !== undefined) step.hasSignal = true;
    const controller = this.#controllers.get(step) ?? new AbortController();
    this.#controllers.set(step, controller);
    if (this.reason !== undefined) controller.abort(this.reason);
    return controller.signal;
  }

  /** True if the handler has taken the signal outside of steps. */
  get #isShared(): boolean {
    return this.#controllers.has(undefined);
  }

  /** The signal for `job.fetch`. */
  get fetchSignal(): AbortSignal {
    this.#fetchController ??= new AbortController();
    return this.reason === undefined ? this.#fetchController.signal : AbortSignal.abort(this.reason);
  }

  /** Only the first reason counts. */
  abort(reason: Error): void {
    const { steps } = this.#job;
    if (this.reason === undefined) {
      this.reason = reason;
      this.#hasFailedCall = (steps?.openWork ?? 0) > 0;
      steps?.abort(reason, this.#isShared);
      for (const [step, controller] of this.#controllers)
        if (step === undefined || steps?.isRunning(step)) controller.abort(reason);
    }
    // Requests in flight have been counted. Aborting them would only make their steps run again.
    const lacksRequests = reason instanceof OutOfBudgetError && reason.resource === "requests";
    if (!lacksRequests || steps === undefined) this.#fetchController?.abort(reason);
  }

  /** Call when the run is over. Aborts the signals of finished steps, which later steps may have used. */
  end(): void {
    if (this.reason !== undefined) for (const one of this.#controllers.values()) one.abort(this.reason);
  }

  /** Call for a request, step or wait that fails if the signal is aborted. */
  noteCall(): void {
    this.#hasFailedCall ||= this.reason !== undefined;
  }

  /** Call when a handler without steps has enqueued jobs to its own queue. */
  noteFollowUps(followUps: readonly FollowUp[]): void {
    if (this.reason === undefined || this.hasContinuation) return;
    if (this.#job.refusal !== undefined) {
      // Callers of `job.fetch` can expect a refusal, while those of `fetch` cannot.
      this.hasContinuation = this.#fetchController !== undefined;
    } else if (this.#isShared && followUps.some(({ job }) => job.delayMs === 0)) {
      this.hasContinuation = true;
      this.#job.log.warn(
        "The interrupted handler enqueued a job to its own queue. That job has to do the rest",
      );
    }
  }

  /** True if the signal was aborted, and the handler may have caught that. */
  get couldBeSeen(): boolean {
    return this.reason !== undefined && (this.#isShared || this.#hasFailedCall);
  }

  /** True if the handler has used this job's signal, also through `job.fetch` or a step. */
  get isUsed(): boolean {
    return this.#isShared || this.#fetchController !== undefined || this.#job.steps !== undefined;
  }
}
