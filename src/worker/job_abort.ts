/**
 * A job's abort signal, and what its handler can have seen of it. `interruptions.ts` decides by that.
 *
 * @module
 */
import { OutOfBudgetError } from "./job_budget.ts";
import type { Steps } from "./steps/steps.ts";

interface AbortedJob {
  readonly steps: Steps | undefined;
  readonly refusal: OutOfBudgetError | undefined;
}

export class JobAbort {
  /** Set once the signal is aborted. */
  reason: Error | undefined;
  /** True if the handler called `retry` or `deadLetter` after the abort. */
  hasDecision = false;
  /** True if the handler answered the end of a drain's budget by enqueuing the rest to its own queue. */
  hasContinuation = false;
  readonly #job: AbortedJob;
  #controller: AbortController | undefined;
  /** Set if `job.fetch` was used. */
  #fetchController: AbortController | undefined;
  /** True if the handler has taken the signal outside of steps. */
  #isShared = false;
  /** True if the abort has made a request, a step or a wait fail. */
  #hasFailedCall = false;

  constructor(job: AbortedJob) {
    this.#job = job;
  }

  /** Returns the signal. The calling step, or else the whole handler, can now see an abort unnoticed. */
  takeSignal(): AbortSignal {
    if (this.#job.steps?.takeSignal() !== true) this.#isShared = true;
    this.#controller ??= new AbortController();
    if (this.reason !== undefined) this.#controller.abort(this.reason);
    return this.#controller.signal;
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
      this.#controller?.abort(reason);
    }
    // Requests in flight have been counted. Aborting them would only make their steps run again.
    const lacksRequests = reason instanceof OutOfBudgetError && reason.resource === "requests";
    if (!lacksRequests || steps === undefined) this.#fetchController?.abort(reason);
  }

  /** Call for a request, step or wait that fails if the signal is aborted. */
  noteCall(): void {
    this.#hasFailedCall ||= this.reason !== undefined;
  }

  /** Call when a handler without steps has enqueued a job to its own queue. */
  noteFollowUp(): void {
    // Callers of `job.fetch` can expect a refusal, while those of `fetch` cannot.
    const knowsOfEnd = this.#job.refusal ? this.#fetchController !== undefined : this.#isShared;
    this.hasContinuation ||= this.reason instanceof OutOfBudgetError && knowsOfEnd;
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
