/**
 * Runs the steps of one attempt, and replays those that earlier attempts have saved.
 *
 * @module
 */

import { whyNotJson } from "../../../define/json.ts";
import { PermanentError, TooLargeError } from "../../../errors.ts";
import type { CallPromise } from "../../../job/running/call_promise.ts";
import type { Outcome } from "../../../job/running/outcome.ts";
import { isPermanent } from "../../../job/running/permanent_errors.ts";
import type { SavedWork } from "../../../job/running/saved_work.ts";
import { isFinal, type StepRecord } from "../../../job/saved.ts";
import type { Log } from "../../../log.ts";
import type { Platform } from "../../../platform.ts";
import type { StepFollowUps } from "../step_follow_ups.ts";
import { never, type StepCall } from "./call.ts";
import { siteOf } from "./failures.ts";
import { decodeResult, type Encoding, encodeResult } from "./results.ts";
import { restoreError, saveError } from "./saved_errors.ts";
import { Scope } from "./scope.ts";

/** How long a job waits for steps that its handler left behind, as in a race, in milliseconds. */
const LEFT_BEHIND_MS = 30_000;
const NEEDS_REAL_ERROR =
  "A caught step runs again, because the handler needs more of its error than was saved. Compare plain fields, such as error.name or error.code";

export interface StepsDeps {
  readonly platform: Platform;
  readonly work: SavedWork;
  readonly followUps: StepFollowUps;
  readonly log: Log;
  /** Has the broker store the saved work now. */
  readonly store: () => void;
  /** True if another worker may have the job, and have run its steps. */
  readonly mayBeLost: () => boolean;
  /** Calls a step's function within the drain's budget. */
  readonly spend: (run: () => unknown) => unknown;
}

type Ended = { readonly value: unknown } | { readonly error: unknown };

export class Steps {
  readonly #deps: StepsDeps;
  readonly #handler: Scope;
  /** The scopes of the steps whose function runs. */
  readonly #running = new Set<Scope>();
  /** Resolves when the functions of the steps that have begun have returned. */
  #returning: Promise<unknown> | undefined;
  readonly #scopes = new WeakSet<Scope>();
  readonly #calledKeys = new Set<string>();
  /** True while the broker does not know that a failure was caught, or how a wait ended. */
  #mustStore = false;
  /** Set if the attempt has to begin again. */
  #restart: Error | undefined;
  #stopped: Error | undefined;
  readonly #untilStopped = Promise.withResolvers<void>();
  /** Makes the job a dead letter, even if the handler catches it. */
  #fatal: Error | undefined;
  /** The calls that have failed, other than by an interruption. */
  readonly #rejected: { readonly promise: CallPromise<unknown>; readonly error: unknown }[] = [];
  /** Fails the attempt, because the handler returned without awaiting this step. */
  #unseen: { readonly error: unknown } | undefined;
  #onClosed: (() => void) | undefined;
  #hasWarnedOfResult = false;
  /** The number of the handler's steps and children that have not returned. */
  openWork = 0;
  /** The keys of the steps whose function ran when the job's signal was aborted. */
  abortedKeys: readonly string[] = [];
  /** The keys of the steps whose function has returned in this run. */
  readonly finishedKeys: string[] = [];

  constructor(deps: StepsDeps) {
    this.#deps = deps;
    this.#handler = new Scope(undefined, deps.followUps.ofHandler, deps.work, deps.platform);
  }

  /** The scope of the calling code. */
  get #scope(): Scope {
    const scope = this.#deps.platform.asyncContext?.getStore() as Scope;
    return this.#scopes.has(scope) ? scope : this.#handler;
  }

  /** The scope that a follow-up belongs to. Without an async context, that is the step that started last. */
  get enqueuingScope(): Scope {
    const scope = this.#deps.platform.asyncContext ? this.#scope : [...this.#running].at(-1);
    return scope !== undefined && this.#running.has(scope) ? scope : this.#handler;
  }

  /** True if the caller is a branch that outlived its scope. Steps that still run may go on. */
  get isTooLate(): boolean {
    return this.enqueuingScope.isClosed || (this.#scope !== this.#handler && this.#scope.isClosed);
  }

  /** True if the caller runs inside a step's function. */
  get isInStep(): boolean {
    return this.#scope !== this.#handler;
  }

  get isClosed(): boolean {
    return this.#handler.isClosed;
  }

  /** The number of the handler's calls that have not returned. */
  get openCalls(): number {
    return this.#handler.calls.size;
  }

  /** Resolves when no step's function runs any more, or can begin. Undefined if no step is open. */
  get stragglers(): Promise<unknown> | undefined {
    if (this.openWork + this.#running.size === 0) return undefined;
    return this.#untilStopped.promise.then(() => this.#returning);
  }

  get calledKeys(): ReadonlySet<string> {
    return this.#calledKeys;
  }

  /** Reports when the handler has reacted to all results, and when it has ended. */
  listen({ quiet, closed }: Readonly<Record<"quiet" | "closed", () => void>>): void {
    this.#handler.order.onQuiet = quiet;
    this.#onClosed = closed;
  }

  prolongRound(): void {
    this.#handler.order.prolongRound();
  }

  /** Call when the job begins to wait. The handler has outlived its failed steps, so they count as caught. */
  waitsAt(key: string): void {
    if (this.#rejected.every(({ promise }) => promise.isAwaited))
      this.#handler.failures.called(key, "", true);
  }

  async step(call: StepCall): Promise<unknown> {
    if (this.interruption) throw this.interruption;
    const { name } = call;
    const scope = this.#scope;
    const { pending } = scope;
    if (!call.isInterchangeable) this.#checkOrder(scope, name);
    pending.set(name, (pending.get(name) ?? 0) + 1);
    const ending = this.#call(scope, call);
    scope.calls.add(ending);
    const isWork = scope === this.#handler && !call.isInterchangeable;
    if (isWork) this.openWork += 1;
    try {
      const returned = await ending;
      return returned === undefined ? never() : returned.value;
    } finally {
      if (isWork) this.openWork -= 1;
      scope.calls.delete(ending);
      pending.set(name, (pending.get(name) as number) - 1);
    }
  }

  /** Parallel branches that wait for other things reach their steps in an order that no replay can repeat. */
  #checkOrder(scope: Scope, name: string): void {
    const { work, log } = this.#deps;
    const path = scope.pathOf(name);
    if (work.wasUnordered(path)) throw this.fail(new PermanentError(ambiguous(name)));
    if (scope.pending.get(name) && !scope.order.isInRound && work.addUnordered(path))
      log.warn(ambiguous(name));
  }

  /** Resolves to undefined if the run ends while the call waits. */
  async #call(scope: Scope, call: StepCall): Promise<{ readonly value: unknown } | undefined> {
    const { name, run } = call;
    const { work, followUps } = this.#deps;
    const key = scope.nextKey(name);
    call.onKey?.(key);
    if (scope === this.#handler) followUps.called(key);
    // Some of them may have ended, and wait for the broker.
    for (const one of scope.races.called(key, scope.order.isInRound))
      if (work.records.has(one)) work.amendStep(one, { overtaken: scope.races.overtaken.get(one) });
    scope.order.prolongRound();
    if (scope.isShifted(name, key)) throw this.fail(new PermanentError(ambiguous(name)));
    const site = siteOf(name, run);
    this.#calledKeys.add(key);
    if (scope.failures.called(key, site, call.wait !== undefined)) this.#mustStore = true;
    // Earlier releases saved results under their plain name, without a record.
    if (key === scope.pathOf(name) && work.hasResult(name) && !work.records.has(name))
      return { value: decodeResult(work.resultOf(name)) };

    const namesakes = call.isInterchangeable ? Promise.resolve(1) : scope.order.countInRound(name);
    const saved = work.records.get(key);
    const isReplayed = saved !== undefined && isFinal(saved);
    if (isReplayed && saved.overtaken) await scope.races.untilOvertaken(saved.overtaken);
    const ended = isReplayed
      ? this.#replay(key, saved)
      : await (call.wait
          ? this.#wait(scope, key, call.wait, namesakes)
          : this.#run(scope, key, call, namesakes));
    if (ended === undefined) return undefined;
    const [together] = await Promise.all([namesakes, scope.order.roundOf(key)]);
    if (this.#stopped !== undefined) throw this.#stopped;
    // The numbers have shifted if a list has changed, or if a branch had failed before its step.
    if (isReplayed && saved.namesakes !== 0 && (saved.namesakes ?? 1) !== together)
      throw this.fail(new PermanentError(ambiguous(name)));
    followUps.lastStep = Math.max(followUps.lastStep, (work.records.get(key) as StepRecord).order);
    scope.returned(key, "error" in ended);
    if ("value" in ended) return ended;
    const wasOutlived = isReplayed && this.#calledKeys.has(saved.next as string);
    const isSpent = call.triesAgain !== undefined;
    scope.failures.add({ key, error: ended.error, site, isReplayed, wasOutlived, isSpent });
    call.onError?.(key, ended.error);
    throw ended.error;
  }

  #replay(key: string, { error, isEmpty }: StepRecord): Ended {
    if (isEmpty) return { value: undefined };
    return error ? { error: restoreError(error) } : { value: decodeResult(this.#deps.work.resultOf(key)) };
  }

  async #wait(
    outer: Scope,
    key: string,
    wait: NonNullable<StepCall["wait"]>,
    namesakes: Promise<number>,
  ): Promise<Ended | undefined> {
    const { work } = this.#deps;
    const { after } = outer;
    const end = await wait(key, namesakes);
    if (end === undefined) return undefined;
    const { value, child, failure, hasTimedOut } = end;
    const together = await namesakes;
    await this.#record(
      outer,
      key,
      { value },
      {
        after,
        child,
        failure,
        isEmpty: value === undefined || undefined,
        namesakes: together === 1 ? undefined : together,
      },
    );
    // Otherwise a replay would come to the same result, so it can travel with the next request.
    if (hasTimedOut || failure || outer.calls.size > 1) this.#mustStore = true;
    if (work.hasWaitingStep) await work.untilStored(this.#deps.store);
    return { value };
  }

  async #run(
    outer: Scope,
    key: string,
    call: StepCall,
    namesakes: Promise<number>,
  ): Promise<Ended | undefined> {
    const { platform, work, followUps, store, mayBeLost } = this.#deps;
    const { after } = outer;
    if (call.untilDue && !(await call.untilDue(key))) return undefined;
    outer.races.started(key);
    // The lease can also expire while the confirmation is in flight.
    for (let mustAsk = this.#mustStore || mayBeLost(); mustAsk; mustAsk = mayBeLost()) {
      const { lastOrder } = work;
      if (this.#mustStore) work.markProgress();
      await work.assertHeld(store);
      this.#mustStore &&= work.lastOrder !== lastOrder;
    }
    const scope = new Scope(key, followUps.enqueuerOf(key), work, platform);
    scope.hasSignal = outer.hasSignal;
    const calling = this.#callFunction(scope, call.run);
    this.#returning = Promise.allSettled([this.#returning, calling]).then(() => {});
    const ended = await calling;
    const counted = await namesakes;
    const together = this.#stopped ? 0 : counted;
    // An interruption is neither a failure nor a result of the step.
    if ("error" in ended && this.interruption) throw ended.error;
    if (scope.isSpoiled || (scope.hasSignal && this.#stopped)) throw this.interruption;
    work.output?.stepEnded(key, "error" in ended);
    if ("error" in ended && call.triesAgain?.(key, ended.error)) {
      outer.races.returned(key);
      return this.#run(outer, key, call, namesakes);
    }
    if ("value" in ended) this.finishedKeys.push(key);
    const isLast = "error" in ended && (call.triesAgain !== undefined || isPermanent(ended.error));
    await this.#record(outer, key, ended, {
      after,
      next: isLast ? key : undefined,
      followUps: scope.enqueuer.toSaved(),
      namesakes: together === 1 ? undefined : together,
    });
    // A failure waits only for the results before it. It is stored when it is caught.
    if ("value" in ended || work.hasWaitingStep) await work.untilStored(store);
    return "value" in ended ? { value: decodeResult(work.resultOf(key)) } : ended;
  }

  async #callFunction(scope: Scope, run: () => unknown): Promise<Ended> {
    const { asyncContext } = this.#deps.platform;
    this.#scopes.add(scope);
    this.#running.add(scope);
    try {
      const value = await this.#deps.spend(asyncContext ? () => asyncContext.run(scope, run) : run);
      // The function may not have awaited `job.enqueue`.
      const unseen = await scope.enqueuer.finish();
      if (unseen !== undefined) throw unseen.error;
      return { value };
    } catch (error) {
      await this.#close(scope, { error });
      this.#ended(scope, isPermanent(error) ? { error } : undefined);
      await scope.enqueuer.finish();
      return { error };
    } finally {
      this.#running.delete(scope);
      scope.stopWaiting();
    }
  }

  /** Saves how a step ended, and gives it its place in the order. That happens at once, except with blobs. */
  async #record(outer: Scope, key: string, ended: Ended, call: Omit<StepRecord, "order">): Promise<void> {
    const { work, log } = this.#deps;
    const encoding: Encoding = { blobs: new Map() };
    const record = {
      ...call,
      overtaken: outer.races.overtaken.get(key),
      outer: outer.key,
    };
    try {
      if ("error" in ended) work.addStep(key, { ...record, error: saveError(ended.error) });
      else {
        let result = encodeResult(ended.value, encoding);
        for (const blob of encoding.blobs.keys()) encoding.blobs.set(blob, await blob.arrayBuffer());
        if (encoding.blobs.size > 0) result = encodeResult(ended.value, encoding);
        work.addStep(key, { ...record, ids: outer.enqueuer.takeNewIds() }, result);
      }
    } catch (cause) {
      // Another attempt would repeat the step's work, and fail in the same way.
      if (cause instanceof TooLargeError) throw this.fail(cause);
      const why = `${whyNotJson(cause)}. Return plain data`;
      throw this.fail(new PermanentError(`Cannot save the result of step ${key}: ${why}`, { cause }));
    }
    outer.order.add(key);
    if (encoding.emptied === undefined || this.#hasWarnedOfResult) return;
    this.#hasWarnedOfResult = true;
    log.warn(
      `A step returned an instance of ${encoding.emptied}, whose content is not saved. Return plain data`,
      { step: key },
    );
  }

  #threw({ failures, order }: Scope, error: unknown): void {
    if (this.#stopped === undefined && failures.threw(error, order.isInRound))
      this.#restart ??= new Error(NEEDS_REAL_ERROR);
  }

  /** Call when a scope's code and its steps have ended. `final` is set if that code has failed for good. */
  #ended({ failures }: Scope, final: { readonly error: unknown } | undefined): void {
    if (this.#stopped !== undefined) return;
    failures.releaseUnhandled();
    if (final !== undefined) failures.seal(final.error);
  }

  /** Makes the job a dead letter, whatever the handler does. Returns the first such error. */
  fail(error: Error): Error {
    this.#fatal ??= error;
    return this.#fatal;
  }

  /** Set if no further step may start. */
  get interruption(): Error | undefined {
    return this.#fatal ?? this.#restart ?? this.#stopped;
  }

  /** Keeps the calling step from being saved. If the caller is no step, any step may depend on it. */
  spoilResult(): void {
    const scope = this.#scope;
    for (const one of this.#running.has(scope) ? [scope] : this.#running) one.isSpoiled = true;
  }

  /** Call in the async context of a `job.step` that has thrown. */
  stepThrew(promise: CallPromise<unknown>, error: unknown): void {
    if (this.interruption === undefined) this.#rejected.push({ promise, error });
    else if (this.#deps.platform.asyncContext === undefined) this.spoilResult();
    else this.#scope.isSpoiled = true;
  }

  /** The step whose function is the calling code, if that is known. */
  get runningStep(): Scope | undefined {
    return this.isRunning(this.#scope) ? this.#scope : undefined;
  }

  isRunning(scope: Scope): boolean {
    return this.#running.has(scope);
  }

  /** @param isShared true if the handler has taken the signal outside of steps, so any step may use it. */
  abort(reason: Error, isShared: boolean): void {
    for (const scope of this.#running) scope.hasSignal ||= isShared;
    this.abortedKeys = [...this.#running].map(({ key }) => key as string);
    this.stop(reason);
  }

  /** Call when the job must not go on. */
  stop(reason: Error): void {
    this.#stopped ??= reason;
    this.#deps.work.stop(reason);
    for (const scope of [this.#handler, ...this.#running]) scope.stopWaiting();
    this.#untilStopped.resolve();
  }

  /** Call when the handler has ended. Resolves when the steps that still run have ended too. */
  async finish(ended: Outcome, decision: Outcome | undefined): Promise<void> {
    this.#onClosed?.();
    await (ended.kind === "threw" ? this.#close(this.#handler, ended) : this.#returned(decision));
    const thrown = ended.kind === "threw" && isPermanent(ended.error) ? ended : undefined;
    const final = decision?.kind === "dead" ? { error: new PermanentError(decision.reason) } : thrown;
    this.#ended(this.#handler, final);
  }

  async #returned(decision: Outcome | undefined): Promise<void> {
    if (decision?.kind === "retry" && !decision.isFree)
      this.#threw(this.#handler, new Error(` ${decision.reason ?? ""}`));
    if (decision === undefined && this.#stopped === undefined) this.#checkFallbacks();
    await this.#close(this.#handler, { value: undefined });
    this.#unseen = this.#rejected.find(({ promise }) => decision === undefined && !promise.isAwaited);
    if (this.#unseen !== undefined) this.#threw(this.#handler, this.#unseen.error);
  }

  /** Lets a scope start nothing new, and waits for its steps. */
  async #close(scope: Scope, ended: Ended): Promise<void> {
    scope.isClosed = true;
    if ("error" in ended) this.#threw(scope, ended.error);
    scope.stopWaiting();
    if (scope.calls.size === 0) return;
    const siblings = Promise.allSettled(scope.calls).then(() => scope.order.endOfRound());
    // Without this error, the code would have waited for them too.
    if ("error" in ended && (this.interruption || scope.failures.explain(ended.error))) {
      await siblings;
      return;
    }
    const timeout = Promise.withResolvers<void>();
    const cancel = this.#deps.platform.setTimer(LEFT_BEHIND_MS, timeout.resolve);
    await Promise.race([siblings, timeout.promise, this.#untilStopped.promise]);
    cancel();
    if (scope.calls.size > 0) this.#deps.log.warn("A step outlived the code that called it. Await job.step");
  }

  /** Reports caught steps that ran again and succeeded, although another step had run in their place. */
  #checkFallbacks(): void {
    const { work, log } = this.#deps;
    for (const [key, { formerNext, error, mustFail, stuck }] of work.records) {
      if (formerNext === undefined || error !== undefined || !this.#calledKeys.has(key)) continue;
      if (this.#calledKeys.has(formerNext) || !work.hasResult(formerNext)) continue;
      const what = `Step ${key} succeeded after step ${formerNext} had run in its place`;
      // A step that was followed by an error is more often an alert than a fallback.
      if (stuck !== undefined) log.warn(what);
      if (!mustFail) continue;
      work.amendStep(key, { mustFail: undefined });
      this.fail(new PermanentError(`${what}. Check the effects of both, then redrive the job`));
    }
  }

  /** Returns the outcome that replaces the handler's own, if there is one. */
  get outcome(): Outcome | undefined {
    if (this.#fatal !== undefined) return { kind: "threw", error: this.#fatal, isFinal: true };
    if (this.#unseen !== undefined) return { kind: "threw", error: this.#unseen.error };
    return this.#restart && { kind: "retry", delayMs: 0, reason: NEEDS_REAL_ERROR, isFree: true };
  }
}

export function ambiguous(name: string): string {
  return `Steps named "${name}" differ in order or number between attempts, so their results could be mixed up. Put an id into the name`;
}
