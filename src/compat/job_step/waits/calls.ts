/**
 * `job.sleep`, `job.waitFor`, `job.invoke`, and steps with their own attempts.
 *
 * @module
 */
import type { QueueRef } from "../../../define/enqueue_options.ts";
import { resolveStepOptions } from "../../../define/options.ts";
import type { InvokeOptions, StepOptions, WaitOptions } from "../../../define/wait_options.ts";
import { describeFailure, JobTimeoutError, PermanentError, TooLargeError } from "../../../errors.ts";
import { retryDelay } from "../../../job/running/backoff.ts";
import type { CallPromise } from "../../../job/running/call_promise.ts";
import { isPermanent } from "../../../job/running/permanent_errors.ts";
import type { SavedWait } from "../../../job/saved_waits.ts";
import { errorOfChild } from "../../../job/waits/answers.ts";
import { storedName } from "../../../job/waits/signal.ts";
import type { Log } from "../../../log.ts";
import type { Duration } from "../../../util/duration.ts";
import type { StepCall, WaitEnd } from "../steps/call.ts";
import { isCausedBy } from "../steps/causes.ts";
import { ambiguous, type Steps } from "../steps/steps.ts";
import { checkName, endOf, timeoutOf } from "./arguments.ts";
import { Children, type ChildrenDeps } from "./children.ts";
import type { Parking } from "./parking.ts";

const MAX_OPEN_WAITS = 2_000;

export interface CallsDeps extends ChildrenDeps {
  readonly steps: Steps;
  readonly parking: Parking;
  readonly log: Log;
}

type Caller = CallPromise<unknown>;

/** An error of a child, or of a step that has used all of its attempts. */
interface FinalFailure {
  readonly key: string;
  readonly name: string;
  readonly error: unknown;
  /** How many steps the handler had called when it was thrown. */
  readonly afterCalls: number;
}

interface RetryableStep {
  readonly caller: Caller;
  readonly name: string;
  readonly triesAgain: NonNullable<StepCall["triesAgain"]>;
}

/** Each method throws at once if an argument cannot be used. */
export class WaitCalls {
  readonly #deps: CallsDeps;
  readonly #children: Children;
  /** The signals that the handler has certainly seen, and how many other branches may still ask. */
  readonly #received = new Map<string, number>();
  /** The steps with attempts of their own, by key. */
  readonly #retryable = new Map<string, RetryableStep>();
  readonly #failures: FinalFailure[] = [];

  constructor(deps: CallsDeps) {
    this.#deps = deps;
    this.#children = new Children(deps);
  }

  get #now(): number {
    return this.#deps.context.platform.wallNow();
  }

  sleep(caller: Caller, name: string, time: Duration | Date): Promise<unknown> {
    checkName(name, "job.sleep");
    const until = endOf("duration", time, `for job.sleep("${name}", duration)`, this.#now);
    return this.#wait(caller, { kind: "sleep", name, until });
  }

  waitFor(caller: Caller, name: string, options: WaitOptions): Promise<unknown> {
    const { followUps, work, steps } = this.#deps;
    storedName("name", name);
    const until = timeoutOf(options, `for job.waitFor("${name}")`, this.#now);
    const branches = this.#received.get(name);
    if (branches === 0) {
      throw new PermanentError(
        `The job has received the signal "${name}" already, and each name arrives only once. Number the names, as in "${name} 2"`,
      );
    }
    if (branches !== undefined) this.#received.set(name, branches - 1);
    const before = followUps.lastStep;
    let ownKey = "";
    const onKey = (key: string): void => {
      ownKey = key;
    };
    return this.#wait(caller, { kind: "signal", name, until }, { onKey }).then((value) => {
      // After another result, this wait may have lost a race.
      const isSeen = value !== undefined && work.records.get(ownKey)?.order === before + 1;
      if (isSeen && !this.#received.has(name)) this.#received.set(name, steps.openWork);
      return value;
    });
  }

  invoke(
    caller: Caller,
    name: string,
    queue: QueueRef,
    body: unknown,
    given: InvokeOptions,
  ): Promise<unknown> {
    const { steps, work, open, parking } = this.#deps;
    checkName(name, "job.invoke");
    const purpose = `for job.invoke("${name}")`;
    const { timeout, ...options } = given;
    const saved: SavedWait = { kind: "child", name, until: timeoutOf({ timeout }, purpose, this.#now) };
    const planned = this.#children.plan(name, queue, body, options, purpose);
    const mixedUp = (): Error => steps.fail(new PermanentError(ambiguous(name)));
    let ownKey = "";
    const onKey = (key: string): void => {
      ownKey = key;
      if (this.#children.hasChangedPlaces(key, planned)) throw mixedUp();
    };
    const wait = async (key: string, counted: Promise<number>): Promise<WaitEnd | undefined> => {
      const namesakes = await counted;
      if (!steps.interruption && (open.all.get(key)?.namesakes ?? namesakes) !== namesakes) throw mixedUp();
      await this.#children.start(key, { ...saved, namesakes }, planned);
      return parking.park(key, caller);
    };
    return this.#wait(caller, saved, { onKey, wait, isInterchangeable: false }).then((value) => {
      const { child, failure } = work.records.get(ownKey) ?? {};
      if (!child || !failure) return value;
      const error = errorOfChild(child, failure);
      this.#failures.push({ key: ownKey, name, error, afterCalls: steps.calledKeys.size });
      throw error;
    });
  }

  #wait(caller: Caller, saved: SavedWait, hooks: Partial<StepCall> = {}): Promise<unknown> {
    const { steps, open, parking } = this.#deps;
    if (Math.max(steps.openCalls, open.skipped) >= MAX_OPEN_WAITS)
      throw new TooLargeError(
        `A job can have ${MAX_OPEN_WAITS} waits that have not ended. Split the work into several jobs, and give each wait the same name in every run`,
      );
    const wait = (key: string): Promise<WaitEnd | undefined> => {
      if (!open.all.has(key)) open.set(key, saved);
      return parking.park(key, caller);
    };
    return steps.step({
      name: `${saved.kind}: ${saved.name}`,
      run: () => {},
      wait,
      isInterchangeable: true,
      ...hooks,
    });
  }

  step(caller: Caller, name: string, run: () => unknown, options: StepOptions): Promise<unknown> {
    const { steps, open, parking, context, log, work } = this.#deps;
    const { maxAttempts, retryDelayMs } = resolveStepOptions(options, context.options, `for step ${name}`);
    const untilDue = async (key: string): Promise<boolean> =>
      !open.all.has(key) || (await parking.park(key, caller)) !== undefined;
    const triesAgain = (key: string, error: unknown): boolean => {
      const attempt = (open.all.get(key)?.failed ?? 0) + 1;
      // A step with `mustFail` has used its attempts. It only runs for its error.
      if (attempt >= maxAttempts || isPermanent(error) || work.records.get(key)?.mustFail) {
        open.delete(key);
        return false;
      }
      const random = (): number => context.platform.random();
      const retryInMs = retryDelay({ attempt, retryDelayMs, random, log, step: key }, error);
      open.set(key, { kind: "retry", name, until: Math.floor(this.#now + retryInMs), failed: attempt });
      const message = describeFailure(error);
      work.setFailure({ message: `Step ${key}: ${message}`, attempt, at: this.#now });
      context.failed(error, { kind: "step", id: this.#deps.delivery.id, step: key, attempt, isFinal: false });
      log.warn("A step failed and will be tried again", {
        step: key,
        stepAttempt: attempt,
        retryInMs,
        error: message,
      });
      return true;
    };
    let timeoutMs: number | undefined;
    return steps.step({
      name,
      run: () => (timeoutMs === undefined ? run() : Promise.reject(new JobTimeoutError(timeoutMs))),
      untilDue,
      triesAgain,
      onKey: (key) => {
        timeoutMs = open.all.get(key)?.timeoutMs;
        this.#retryable.set(key, { caller, name, triesAgain });
      },
      onError: (key, error) => this.#failures.push({ key, name, error, afterCalls: steps.calledKeys.size }),
    });
  }

  /** Counts a timeout as an attempt of the steps that it interrupted. Returns false if none has its own. */
  chargeTimeout(error: JobTimeoutError): boolean {
    const { steps, open, work } = this.#deps;
    const keys = steps.abortedKeys.filter((key) => this.#retryable.has(key));
    for (const key of keys.filter((one) => !work.hasResult(one))) {
      const { name, triesAgain } = this.#retryable.get(key) as RetryableStep;
      const failed = (open.all.get(key)?.failed ?? 0) + 1;
      if (!triesAgain(key, error))
        open.set(key, { kind: "retry", name, until: 0, failed, timeoutMs: error.timeoutMs });
    }
    return keys.length > 0;
  }

  /** The key of a step that has failed and has attempts left, but that nothing has awaited. */
  get abandonedStep(): string | undefined {
    const { open, work } = this.#deps;
    return [...this.#retryable].find(
      ([key, { caller }]) => !caller.isAwaited && open.all.has(key) && !work.hasResult(key),
    )?.[0];
  }

  /** True if the handler passed on a failure that another attempt of the job would not change. */
  isFinal(thrown: unknown): boolean {
    return this.#failures.some(({ error }) => isCausedBy(thrown, error));
  }

  /** Call when the job becomes a dead letter. Forgets the failures of children that have led to that. */
  reopenChildren(thrown: unknown): void {
    const { work, open, steps } = this.#deps;
    for (const { key, name, error, afterCalls } of this.#failures) {
      const child = work.records.get(key)?.child;
      const wasHandled =
        afterCalls < steps.calledKeys.size && (isPermanent(thrown) || !isCausedBy(thrown, error));
      if (child === undefined || wasHandled) continue;
      work.removeStep(key);
      open.set(key, { kind: "child", name, child });
    }
  }
}
