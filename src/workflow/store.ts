/**
 * Stores a run while it executes: sends its text and its outbox together, and tells steps when they may begin.
 *
 * @module
 */

import { type Delivery, type JobState, supports, type Verdict } from "../broker.ts";
import { byteLength } from "../define/body.ts";
import { marksForChildren } from "../job/key_marks.ts";
import type { JobContext } from "../job/running/job_context.ts";
import type { Ending } from "../job/running/outcome.ts";
import { lineStart, type Overrun, readSaved } from "../job/saved.ts";
import type { Status } from "../job/status.ts";
import type { UnsavedText } from "../job/streams/live.ts";
import type { PendingSave } from "../loop/held_work.ts";
import { runOf } from "./journal/details.ts";
import { mayLag, RUNNING_AFTER_MS, relisted } from "./list/commits.ts";
import type { RunSummary } from "./list/summary.ts";
import { Lookups } from "./lookups.ts";
import { RunOutbox } from "./outbox.ts";
import type { RunJob } from "./run_job.ts";
import { RunText } from "./text.ts";

type Describe = (state: Status) => RunSummary;

const STATE_AFTER = { ack: "done", dead: "dead", release: "ready", retry: "delayed" } as const;

export class RunStore {
  readonly text: RunText;
  readonly outbox: RunOutbox;
  readonly lookups: Lookups;
  hasWaitedForMemory = false;
  #hasNewStep = false;
  /** The version that the run waits for the broker to have. */
  #needed = 0;
  /** The versions of the last save that was sent, and of the last one that was confirmed. */
  #sent = 0;
  #confirmed = 0;
  #waiting: (PromiseWithResolvers<void> & { readonly version: number })[] = [];
  /** Set by a restart: the time at which the run is listed from now on. */
  restartedAt: number | undefined;
  /** Set by any request from outside, until the run is listed again. */
  wasControlled = false;
  /** Cancels the timer after which the run is listed as running. */
  #cancelLag: (() => void) | undefined;
  #hasLagged = false;
  readonly #job: RunJob;
  readonly #context: JobContext;
  readonly #describe: Describe;
  readonly #delivery: Delivery;
  readonly #wake: () => void;

  /**
   * @param wake is called when the broker has confirmed a save.
   * @param describe returns what the list says about a run with this status.
   */
  constructor(context: JobContext, job: RunJob, wake: () => void, describe: Describe) {
    const { broker, platform, maxJobBytes } = context;
    const { delivery } = job;
    this.lookups = new Lookups(job, context);
    this.#job = job;
    this.#context = context;
    this.#describe = describe;
    this.#delivery = delivery;
    this.#wake = wake;
    this.outbox = new RunOutbox(context, delivery);
    this.text = new RunText(readSaved(delivery.saved), delivery.saved, {
      jobId: delivery.id,
      marks: marksForChildren(delivery) || undefined,
      canAppend: supports(broker, "append"),
      roomBytes: maxJobBytes === undefined ? Infinity : maxJobBytes - byteLength(delivery.body),
      now: () => Math.floor(platform.wallNow()),
      randomId: () => platform.randomId(),
      hasDrafts: context.publish !== undefined,
    });
  }

  /** True if the run must wait for the broker before it records more. */
  get isFull(): boolean {
    return this.outbox.isFull || this.text.isFull;
  }

  /** A run that has waited for memory did not have a drain's whole budget, so the drain must not blame it. */
  get hasNewStep(): boolean {
    return this.#hasNewStep || this.hasWaitedForMemory;
  }

  /** True if the run cannot go on until the broker has its next save. */
  get hasWaitingStep(): boolean {
    return this.#needed > this.#confirmed;
  }

  get hasUnsavedDraft(): boolean {
    return this.text.hasUnsavedDraft;
  }

  get unsavedText(): UnsavedText | undefined {
    return this.text.unsavedText;
  }

  /** Call when the journal has a new entry. */
  recorded(): void {
    this.#needed = this.text.version;
  }

  /** Resolves with the first `startSteps` after the broker has all changes so far. */
  stored(): Promise<void> {
    const step = { version: this.text.version, ...Promise.withResolvers<void>() };
    this.#waiting.push(step);
    return step.promise;
  }

  stop(reason: Error): void {
    this.#cancelLag?.();
    this.lookups.stop();
    for (const step of this.#waiting.splice(0)) step.reject(reason);
  }

  /** True if the journal has entries that no save has taken along. */
  get needsSave(): boolean {
    return this.#needed > this.#sent;
  }

  nextSave(): PendingSave {
    this.#forgiveCrashes();
    if (!this.#lags()) this.#relist("held");
    const verdict = {
      kind: "save",
      ...this.text.changes(),
      ...this.outbox.contents(true),
      ...this.#seen,
      continues: this.#continues,
    } as const;
    this.#sent = this.text.version;
    return { verdict, version: this.#sent };
  }

  confirm({ verdict, version }: PendingSave, hasUnseenSignals: boolean): void {
    this.#confirmed = version;
    this.text.confirm(version, verdict);
    this.outbox.confirm(verdict.enqueue?.length, verdict.messages?.length);
    this.lookups.isBehind ||= hasUnseenSignals;
    this.#wake();
  }

  /** Lets the steps begin whose starts are stored. Call when the run has acted on all its signals. */
  startSteps(): void {
    while ((this.#waiting[0]?.version ?? Infinity) <= this.#confirmed) this.#waiting.shift()?.resolve();
  }

  /** A change holds only what is new, and may rely on the pages and jobs of any earlier save. */
  get #continues(): string {
    return this.#confirmed > 0 ? lineStart(this.#confirmed) : "";
  }

  get #seen(): Pick<Verdict, "seen"> {
    return { seen: this.lookups.signals.length };
  }

  /**
   * Adds all that the broker has not confirmed to a delivery's verdict.
   *
   * @param goOn is set if the verdict may end the run. It counts instead if a signal has come meanwhile.
   */
  complete(conclude: () => Verdict, goOn: Verdict | undefined): Pick<Ending, "verdict" | "otherwise"> {
    this.#cancelLag?.();
    this.#forgiveCrashes();
    const otherwise = goOn && this.#withChanges(goOn);
    const verdict = conclude();
    // A dead letter drops its free attempts, because a redrive starts the broker's count again.
    if (verdict.kind !== "dead") this.#forgiveCrashes();
    else if (this.text.fields.freeAttempts) this.text.set({ freeAttempts: 0 });
    // A run that goes on at once, or after a short sleep, is listed as running.
    const sleeps = runOf({ state: "delayed" }, this.text.fields)?.status === "sleeping";
    const goesOn = verdict.kind === "retry" && verdict.delayMs < (sleeps ? RUNNING_AFTER_MS : 1);
    this.#relist(goesOn ? "held" : STATE_AFTER[verdict.kind]);
    const whole = this.#withChanges(verdict);
    return otherwise && verdict.kind !== "retry"
      ? { verdict: { ...whole, ...this.#seen }, otherwise }
      : { verdict: whole };
  }

  #withChanges(verdict: Verdict): Verdict {
    const { enqueue = [], messages = [] } = this.outbox.contents(false);
    return {
      ...verdict,
      continues: this.#continues,
      ...(this.text.hasChanges && this.text.changes()),
      ...(enqueue.length > 0 && { enqueue: [...enqueue, ...(verdict.enqueue ?? [])] }),
      ...(messages.length > 0 && { messages: [...messages, ...(verdict.messages ?? [])] }),
    };
  }

  /** True if it is too early to list the run as running. Then a timer saves it again after a second. */
  #lags(): boolean {
    // A run that barely fits into a drain is listed at once. The extra save could take its last request.
    if (this.#hasLagged || this.wasControlled || this.hadLongRun) return false;
    const { fields } = this.text;
    if (!mayLag(fields.listing?.state) || runOf({ state: "held" }, fields)?.status !== "running")
      return false;
    this.#cancelLag ??= this.#context.platform.setTimer(RUNNING_AFTER_MS, () => {
      this.#hasLagged = true;
      this.#job.save(0, false);
    });
    return true;
  }

  #relist(jobState: JobState): void {
    const { text, restartedAt, wasControlled } = this;
    const state = runOf({ state: jobState }, text.fields)?.status;
    const change = state && { ...this.#describe(state), restartedAt, wasControlled };
    const next = change && relisted(this.#context, this.#delivery, text.fields.listing, change);
    if (next === undefined) return;
    this.wasControlled = false;
    text.set({ listing: next.listing });
    for (const write of next.writes) text.put(write);
  }

  /** The broker counts each crash as an attempt of the job. Only those since the last save count for a run. */
  #forgiveCrashes(): void {
    const { attempt } = this.#delivery;
    if (attempt > 1) this.text.set({ freeAttempts: attempt - 1 });
  }

  /** Call when an attempt has ended by itself. */
  madeProgress(): void {
    const { longRuns, overranAfterMs, overranAfterRequests } = this.text.fields;
    this.#hasNewStep = true;
    if (longRuns || overranAfterMs || overranAfterRequests)
      this.text.set({ longRuns: 0, overranAfterMs: 0, overranAfterRequests: 0 });
  }

  /** True if the run has used much of a drain's budget in vain, since its last finished step. */
  get hadLongRun(): boolean {
    return (this.text.fields.longRuns ?? 0) > 0;
  }

  /** Counts a delivery that used half a drain's budget or more in vain. Returns how many there were. */
  addLongRun(): number {
    const longRuns = (this.text.fields.longRuns ?? 0) + 1;
    this.text.set({ longRuns });
    return longRuns;
  }

  setOverran(overrun: Overrun): void {
    this.text.set(overrun);
  }
}
