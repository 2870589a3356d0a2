/**
 * Calls the app's `onError` for one worker or drain.
 *
 * @module
 */
import type { ErrorSite, OnError } from "../define/on_error.ts";
import { describeThrown, OutOfBudgetError } from "../errors.ts";
import { type JobBudget, JobSpending } from "../job/running/job_budget.ts";
import type { LogSink } from "../log.ts";
import type { FetchInterceptor, InContext, Platform } from "../platform.ts";
import { settledWithin } from "../util/async.ts";

/** The longest wait for one more call of `onError` to end, in milliseconds. */
const MAX_WAIT_MS = 2_000;
/** A drain also throws the store's error that has ended it, and its host may report that too. */
const reported = new WeakSet<Error>();

export interface ErrorReportsDeps {
  readonly onError: OnError;
  readonly platform: Platform;
  readonly log: LogSink | undefined;
  readonly inContext?: InContext | undefined;
  readonly budget?: JobBudget | undefined;
}

export class ErrorReports {
  readonly #deps: ErrorReportsDeps;
  readonly #pending = new Set<Promise<void>>();
  readonly #flushing = Promise.withResolvers<void>();
  /** True if a report waits for the requests that the drain leaves over. `flush` lets it try again. */
  lacksRequests = false;

  constructor(deps: ErrorReportsDeps) {
    this.#deps = deps;
  }

  /** Never throws. */
  readonly report = (error: unknown, where: ErrorSite): void => {
    const { onError, platform, log, inContext = (run) => run() } = this.#deps;
    const call = async (): Promise<void> => {
      try {
        await this.#counted(() => onError(error, where));
      } catch (thrown) {
        await log?.("warn", "onError has failed", { queue: where.queue, error: describeThrown(thrown) });
      }
    };
    const ended = (): void => void this.#pending.delete(pending);
    const pending: Promise<void> = Promise.resolve(inContext(call)).then(ended, ended);
    this.#pending.add(pending);
    platform.keepAlive(pending);
  };

  storeFailed(error: Error, isFinal: boolean, queue?: string): void {
    if (!reported.has(error)) this.report(error, { kind: "store", queue, isFinal });
    reported.add(error);
  }

  /** Waits for the calls that have not ended, as long as some of them keep ending. */
  async flush(withinMs: number = MAX_WAIT_MS): Promise<void> {
    const { platform } = this.#deps;
    this.#flushing.resolve();
    const endsAt = platform.now() + withinMs;
    for (let before = Infinity; this.#pending.size < before && this.#pending.size > 0;) {
      const ms = Math.min(endsAt - platform.now(), MAX_WAIT_MS);
      if (ms <= 0) return;
      before = this.#pending.size;
      await settledWithin(platform, ms, Promise.all(this.#pending));
    }
    // A later flush does not wait for them again.
    this.#pending.clear();
  }

  /** Where the platform limits requests, a report must not use those that the last verdicts need. */
  #counted(run: () => unknown): unknown {
    const { platform, budget } = this.#deps;
    if (!platform.requestMeter || !budget) return run();
    const spending = new JobSpending(budget, platform, { abort() {}, callFailed() {} });
    const request: FetchInterceptor = (...args) =>
      spending.request(...args).catch(async (error) => {
        if (!(error instanceof OutOfBudgetError)) throw error;
        this.lacksRequests = true;
        await this.#flushing.promise;
        return await spending.request(...args);
      });
    return platform.requestMeter.intercept(request, run);
  }
}
