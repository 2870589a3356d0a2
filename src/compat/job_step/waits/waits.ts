/**
 * Suspends a job. Its handler is left at a promise that never settles, and the verdict is a free retry.
 * The next run replays the saved steps, and goes on from there.
 *
 * @module
 */
import { MEMBER_HEADER, type Verdict } from "../../../broker.ts";
import { describeThrown, JobTimeoutError, NotSupportedError, PermanentError } from "../../../errors.ts";
import { mustSupport } from "../../../job/enqueue/new_jobs.ts";
import { withoutTies } from "../../../job/groups/headers.ts";
import type { CallPromise } from "../../../job/running/call_promise.ts";
import type { Outcome } from "../../../job/running/outcome.ts";
import { withMessages } from "../../../job/waits/answers.ts";
import { asError } from "../../../util/async.ts";
import { never } from "../steps/call.ts";
import { type CallsDeps, WaitCalls } from "./calls.ts";
import { OpenWaits } from "./open_waits.ts";
import { Parking } from "./parking.ts";

/** A handler that goes on later than this after its suspension does not wake its job, in milliseconds. */
const MAX_LATE_MS = 60_000;
const MAX_LATE_RUNS = 5;

export interface WaitsDeps extends Omit<CallsDeps, "open" | "parking"> {
  readonly deadline: number;
  readonly isFetching: () => boolean;
  /** Ends the run as if the handler had returned, or thrown this error. */
  readonly leave: (error?: Error) => void;
}

/** The waits of one run. */
export class Waits {
  readonly parking: Parking;
  readonly #deps: WaitsDeps;
  readonly #open: OpenWaits;
  readonly #calls: WaitCalls;
  /** True if the run has ended without its handler. */
  #hasLeft = false;
  /** `at` is a time of the platform's clock. */
  #suspended: { readonly keys: readonly string[]; readonly at: number; wasEarly?: true } | undefined;

  constructor(deps: WaitsDeps) {
    const { platform } = deps.context;
    this.#deps = deps;
    this.#open = new OpenWaits(deps.work, deps.delivery.signals);
    this.parking = new Parking({
      ...deps,
      platform,
      open: this.#open,
      readSignals: () => deps.context.signalsOf(deps.delivery.id),
      suspend: (keys) => {
        this.#suspended = { keys, at: platform.now() };
        deps.steps.waitsAt(keys[0] as string);
        this.#leave();
      },
      interrupt: (error) => this.#leave(error),
    });
    this.#calls = new WaitCalls({ ...deps, open: this.#open, parking: this.parking });
  }

  get isSuspended(): boolean {
    return this.#suspended !== undefined;
  }

  /** Starts a call that may wait. If the job must not go on, the handler gets no error to catch. */
  async call(
    what: string,
    caller: CallPromise<unknown>,
    start: (calls: WaitCalls) => Promise<unknown>,
  ): Promise<unknown> {
    const { steps } = this.#deps;
    caller.onAwait = this.parking.awaited;
    let call: Promise<unknown> | undefined;
    try {
      this.#assertCanWait(what);
      call = start(this.#calls);
      return await call;
    } catch (error) {
      if (call === undefined) steps.fail(asError(error));
      if (steps.interruption === undefined) throw error;
      // The handler may not have returned its promise yet.
      await undefined;
      this.#leave(steps.interruption);
      // An outer step has to end, because the run waits for it.
      if (steps.isInStep) throw error;
      return never();
    }
  }

  #assertCanWait(what: string): void {
    const { context, steps } = this.#deps;
    mustSupport(context.broker, "signals", what, `by a handler of queue ${context.queue.name}`);
    if (context.isBatch)
      throw new NotSupportedError(
        `A batch handler cannot use ${what}, because all of its jobs would wait. Use handle`,
      );
    if (steps.isInStep)
      throw new NotSupportedError(
        `Cannot use ${what} inside a step, whose function would run again. Call it between steps`,
      );
  }

  #leave(error?: Error): void {
    if (this.#hasLeft || this.#deps.steps.isClosed) return;
    this.#hasLeft = true;
    this.#deps.leave(error);
  }

  /** Call when the handler does something. If the job waits already, it wakes and gives it more time. */
  handlerWentOn(): void {
    const { context, delivery, log } = this.#deps;
    const suspended = this.#suspended;
    if (suspended === undefined || suspended.wasEarly) return;
    suspended.wasEarly = true;
    const lateMs = Math.max(1, Math.ceil(context.platform.now() - suspended.at));
    log.warn("The handler was busy outside of steps when the job began to wait. Put that work into job.step");
    // If more time did not help, waking again would never end.
    if (lateMs > MAX_LATE_MS || this.#open.lateness.length >= MAX_LATE_RUNS) return;
    context.signal(delivery.id, this.#open.lateSignal, String(lateMs)).catch((error: unknown) => {
      log.error("That work goes on only when the wait ends", { error: describeThrown(error) });
    });
  }

  /** Returns the outcome of a run that ends to wait: at a wait, or for a step that has timed out. */
  outcomeBefore(ended: Outcome, abortReason: Error | undefined): Outcome | undefined {
    if (ended.kind === "returned" && this.#suspended) {
      const awaitsRetry = this.#open.isRetryNext(this.#suspended.keys);
      return { kind: "waiting", mayBeBusy: this.parking.wasUnsure, awaitsRetry };
    }
    if (!(abortReason instanceof JobTimeoutError && this.#calls.chargeTimeout(abortReason))) return undefined;
    // The next run waits for the step's backoff, or throws its error.
    if (ended.kind === "ignored") return { ...ended, isFree: true };
    return { kind: "retry", delayMs: 0, reason: describeThrown(abortReason), isFree: true, isFailure: true };
  }

  /** Returns the outcome that replaces the handler's own, if there is one. */
  outcomeAfter(ended: Outcome): Outcome | undefined {
    const step = ended.kind === "returned" ? this.#calls.abandonedStep : undefined;
    if (step !== undefined) {
      const message = `Step ${step} failed, and the handler ended before its next attempt. Await job.step`;
      return { kind: "threw", error: new PermanentError(message) };
    }
    return ended.kind === "threw" && this.#calls.isFinal(ended.error)
      ? { ...ended, isFinal: true }
      : undefined;
  }

  /** Saves the waits, and adds their part to the job's verdict. */
  complete(verdict: Verdict, outcome: Outcome): Verdict {
    const { followUps, context, log } = this.#deps;
    const open = this.#open;
    if (verdict.kind === "release") {
      open.save();
      return verdict;
    }
    const cancels = open.closeEnded();
    if (verdict.kind === "retry" && outcome.kind === "waiting") {
      const now = Math.floor(context.platform.wallNow());
      const { messages, ...parts } = open.suspend(this.#suspended?.keys ?? [], now);
      const enqueue = [
        ...followUps.takeForWait(MEMBER_HEADER in this.#deps.delivery.headers),
        ...open.newChildren,
      ];
      return withMessages({ ...verdict, ...parts, ...(enqueue.length > 0 && { enqueue }) }, [
        ...cancels,
        ...messages,
      ]);
    }
    if (verdict.kind === "dead") {
      this.#calls.reopenChildren(outcome.kind === "threw" ? outcome.error : undefined);
      open.restartAll();
    }
    if (verdict.kind === "ack") {
      // Children that nothing waits for still run.
      for (const { job, ...rest } of open.newChildren)
        followUps.ofHandler.placed.push([
          Infinity,
          { ...rest, job: { ...job, headers: withoutTies(job.headers) } },
        ]);
      const [step] = this.parking.forgotten;
      if (step !== undefined) log.warn("The handler ended without awaiting a wait", { step });
    }
    open.save();
    return withMessages(verdict, cancels);
  }
}
