/**
 * A drain's budget as a running job sees it.
 *
 * @module
 */
import { OutOfBudgetError } from "../../errors.ts";
import type { Resource } from "../../loop/budget/planning.ts";
import type { FetchInterceptor, Platform } from "../../platform.ts";
import { outsideHandlers, type Semaphore } from "../../util/async.ts";

interface StepCost {
  readonly ms: number;
  readonly requests: number;
}

export interface JobBudget {
  readonly connections: Semaphore;
  /** The share of the requests that is used. 0 if requests to the broker are free. */
  readonly usedShare: number;
  /** The least delay for a job that only a person can help, so that the drain does not wait for it. */
  readonly unawaitedDelayMs: number;
  /** Returns a promise if a handler's request has to wait until the host has renewed its limits. */
  untilFetchFits(): Promise<void> | undefined;
  /** Counts a request of a handler, unless the broker does. Returns false if there is none left for it. */
  takeFetch(isToBroker: boolean): boolean;
  /** Counts a request that the runtime made to follow a redirect. */
  countRedirect(): void;
  /** Call when the platform has refused a handler's request. */
  hitRequestLimit(): void;
  countStep(): void;
  /** Returns what would run out during a step. */
  refusesStep(cost: StepCost): Resource | undefined;
}

interface SpendingJob {
  abort(reason: Error): void;
  /** Call in the async context of a request that has failed. */
  callFailed(): void;
}

/** Charges the requests and steps of one job to the budget, and aborts the job when the budget is used up. */
export class JobSpending {
  requests = 0;
  /** The number of its requests that have no response yet. */
  inFlight = 0;
  /** Set if a request or a step was refused. The handler may have caught the error. */
  refusal: OutOfBudgetError | undefined;
  readonly #budget: JobBudget;
  readonly #platform: Platform;
  readonly #job: SpendingJob;
  #hadResponse = false;
  #runningSteps = 0;
  /** The most that a step of this run has cost. */
  #largestStep: StepCost | undefined;

  constructor(budget: JobBudget, platform: Platform, job: SpendingJob) {
    this.#budget = budget;
    this.#platform = platform;
    this.#job = job;
  }

  /** @throws {OutOfBudgetError} if no request is left. */
  countRequest(isToBroker: boolean): void {
    if (!this.#budget.takeFetch(isToBroker)) throw this.#refuse("requests");
    this.requests += 1;
  }

  /** Sends a request as soon as a connection is free. */
  readonly request: FetchInterceptor = async (send, input, init) => {
    const { connections } = this.#budget;
    const signal = init?.signal ?? (input instanceof Request ? input.signal : undefined);
    // The handler may change its URL, headers or body while the request waits.
    let request: Parameters<typeof send> = [input, init];
    const copy = (): void => {
      if (request.length > 1) request = [new Request(input, init)];
    };
    if (connections.isFull) copy();
    // Parallel steps that have begun go first. Otherwise the budget could end before any has finished.
    const isUrgent = this.#runningSteps > 1 && this.#hadResponse;
    this.inFlight += 1;
    try {
      return await connections.run(() => this.#send(() => send(...request), copy), signal, isUrgent);
    } catch (error) {
      this.#job.callFailed();
      throw error;
    } finally {
      this.inFlight -= 1;
    }
  };

  async #send(send: () => Promise<Response>, beforeWait: () => void): Promise<Response> {
    for (let wait = this.#budget.untilFetchFits(); wait; wait = this.#budget.untilFetchFits()) {
      beforeWait();
      await wait;
    }
    this.countRequest(false);
    try {
      const response = await outsideHandlers(this.#platform, send);
      this.#hadResponse = true;
      if (response.redirected) {
        this.#budget.countRedirect();
        this.requests += 1;
      }
      return response;
    } catch (error) {
      throw this.noticeLimit(error) ?? error;
    }
  }

  /** If an error is the platform's refusal of a request, aborts the job and returns the reason. */
  noticeLimit(error: unknown): OutOfBudgetError | undefined {
    if (!this.#platform.requestMeter?.isLimitError(error)) return undefined;
    this.#budget.hitRequestLimit();
    return this.#refuse("requests");
  }

  /** Runs a step, unless the earlier steps of this run suggest that it cannot finish. */
  async step<T>(run: () => T | Promise<T>): Promise<T> {
    // An abort would waste the work of other steps that are running.
    const lacking =
      this.#runningSteps === 0 && this.#largestStep && this.#budget.refusesStep(this.#largestStep);
    if (lacking) throw this.#refuse(lacking);
    this.#budget.countStep();
    const startedAt = this.#platform.now();
    const requestsBefore = this.requests;
    this.#runningSteps += 1;
    try {
      const result = await run();
      this.#largestStep = {
        ms: Math.max(this.#largestStep?.ms ?? 0, this.#platform.now() - startedAt),
        requests: Math.max(this.#largestStep?.requests ?? 0, this.requests - requestsBefore),
      };
      return result;
    } finally {
      this.#runningSteps -= 1;
    }
  }

  #refuse(resource: Resource): OutOfBudgetError {
    this.refusal ??= new OutOfBudgetError(resource);
    this.#job.abort(this.refusal);
    return this.refusal;
  }
}

/** Why a drain ended. `time`, `requests` and `jobs` are the parts of its budget. */
export type DrainEnd = "empty" | "paused" | "limits" | "signal" | "time" | "requests" | "jobs";
