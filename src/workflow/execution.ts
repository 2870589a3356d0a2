/**
 * One delivery of a run. It loads the journal, replays the function, and then carries out what `plan` returns,
 * until the run suspends, ends or is interrupted.
 *
 * @module
 */
import type { Signal, Verdict } from "../broker.ts";
import type { QueueRef } from "../define/enqueue_options.ts";
import { decodeValue } from "../define/values.ts";
import type { Workflow } from "../define/workflow.ts";
import { describeThrown } from "../errors.ts";
import { hasExpired } from "../job/enqueue/new_jobs.ts";
import { JournalLostError, readJournal } from "../job/pages.ts";
import type { Ending, RunEngine, RunJob } from "../job/running/engine.ts";
import type { JobContext } from "../job/running/job_context.ts";
import type { Outcome } from "../job/running/outcome.ts";
import { readSaved } from "../job/saved.ts";
import type { CallOutcome, Entry } from "../job/saved_run.ts";
import { shownId } from "../names.ts";
import { plainError } from "../util/plain_error.ts";
import { Attempts, type StepWork } from "./attempts.ts";
import { keptResult } from "./child_results.ts";
import { finished, redriven, restarted } from "./ending.ts";
import { withEarly } from "./journal/inbox.ts";
import { type Call, isStep, Journal } from "./journal/journal.ts";
import { takeKept } from "./journal/kept_messages.ts";
import { controlValue } from "./journal/signals.ts";
import { summaryOf } from "./list/summary.ts";
import { reserveMemory } from "./memory.ts";
import { isRepeatable, type PlannedJob } from "./outbox.ts";
import { type Command, EXPIRED, plan } from "./plan.ts";
import { Replay } from "./replay.ts";
import { endOutput, reporting } from "./reporting.ts";
import { quietOn, startFunction } from "./start.ts";
import { stepWrapperOf } from "./step_wrappers.ts";
import { RunStore } from "./store.ts";
import {
  block,
  type Conclusion,
  goingOn,
  type RunState,
  setStatus,
  suspended,
  waiting,
} from "./suspension.ts";

/** The pause after a read has failed, in milliseconds. */
const PAUSE_MS = 1_000;
const CRASHED = new Error("The worker vanished during the attempt");
const RELEASED: Conclusion = { verdict: () => ({ kind: "release" }), outcome: { kind: "interrupted" } };

export class Execution implements RunEngine {
  readonly work: RunStore;
  readonly #job: RunJob;
  readonly #context: JobContext;
  readonly #workflow: Workflow;
  // These three are replaced once the journal is loaded.
  #journal = new Journal([]);
  #replay: Replay;
  #attempts: Attempts;
  #signals: readonly Signal[];
  #signalsAt: number;
  /** When to ask for the signals again. */
  #refreshAt: number;
  #readFailedAt = -Infinity;
  #hasPausedKey = false;
  #interruption: Error | undefined;
  #ending: Conclusion | undefined;
  /** True if something has happened since the last plan. */
  #hasNews = false;
  #onNews: (() => void) | undefined;

  constructor(job: RunJob, context: JobContext, workflow: Workflow) {
    this.#job = job;
    this.#context = context;
    this.#workflow = workflow;
    this.work = new RunStore(context, job.delivery, readSaved(job.delivery.saved), this.#wake, (state) =>
      summaryOf(state, this.#journal, this.#replay.blockedAt, this.work.text.fields.reason),
    );
    this.#signals = job.delivery.signals ?? [];
    this.#signalsAt = job.claimedAt;
    this.#refreshAt = job.claimedAt + context.signalPollMs();
    [this.#replay, this.#attempts] = this.#parts();
  }

  get #now(): number {
    return Math.floor(this.#context.platform.wallNow());
  }

  get #run(): RunState {
    const { delivery, log } = this.#job;
    const { text, outbox } = this.work;
    return {
      context: this.#context,
      delivery,
      log,
      journal: this.#journal,
      text,
      outbox,
      signals: this.#signals,
      now: this.#now,
    };
  }

  async run(): Promise<undefined> {
    const free = reserveMemory(this.#context, this.work.text.fields.parts?.length ?? 0);
    try {
      if (free === undefined) this.#putOff();
      else await this.#open();
      while (this.#ending === undefined) await this.#advance();
    } catch (error) {
      const reason = `Could not execute the run: ${describeThrown(error)}`;
      this.#attempts.interrupt(new Error(reason));
      this.#putOff(reason);
    } finally {
      free?.();
    }
    const { outcome } = this.#ending as Conclusion;
    if (outcome.kind === "threw") throw outcome.error;
    if (outcome.kind === "interrupted" && this.#interruption) throw this.#interruption;
    return undefined;
  }

  // --- loading ---

  async #open(): Promise<void> {
    const { text } = this.work;
    const { delivery } = this.#job;
    const { platform, queue, broker, log } = this.#context;
    const saved = readSaved(delivery.saved);
    const isNew = saved.run === undefined;
    try {
      const stored = await readJournal(saved, (query) => this.#context.readRecords(query));
      text.loaded(stored);
      this.#journal = new Journal(stored.entries, (entry) => this.#recorded(entry));
    } catch (error) {
      if (error instanceof JournalLostError) return this.#putOff(error.message);
      this.#job.spending?.noticeLimit(error);
      if (this.#interruption === undefined)
        this.#job.log.warn("Could not read the journal", { error: describeThrown(error) });
      return this.#putOff();
    }
    if (isNew) text.set({ run: platform.randomId() });
    const { entries, round } = this.#journal;
    const isEmpty = entries.every(({ type }) => type === "begin" || type === "control");
    const isFirstTime = isEmpty && round === 0 && !saved.hasWritten;
    if (isNew) this.#journal.add({ type: "begin", at: this.#now });
    if (isNew && hasExpired(delivery, this.#now))
      this.#journal.add({ type: "halt", at: this.#now, ...EXPIRED });
    [this.#replay, this.#attempts] = this.#parts();
    if (this.#journal.isFinished) return;
    const host = {
      queue: queue as QueueRef,
      target: { broker, platform, log },
      now: () => this.#now,
      ...reporting(this.#job, this.#attempts, () => (this.#ending ? undefined : this.#run)),
    };
    await startFunction(this.#workflow, this.#journal, this.#replay, this.#job, host, isFirstTime);
    for (const call of this.#replay.blocked === undefined ? [...this.#journal.calls] : []) {
      if (!call.isStarted || !isStep(call)) continue;
      const outcome = this.#attempts.fail(call, this.#stepOf(call).settings, CRASHED, true);
      if (outcome !== undefined) await this.#settle(call, outcome);
    }
  }

  #parts(): [Replay, Attempts] {
    const { platform } = this.#context;
    const { log, spending } = this.#job;
    const { work } = this;
    const journal = this.#journal;
    const runId = work.text.fields.run ?? "";
    const attempts = new Attempts({
      platform,
      journal,
      log,
      spending,
      around: stepWrapperOf(this.#job),
      runId,
      pauseKey: async (options) => {
        await this.#job.pauseKey(options);
        this.#hasPausedKey = true;
      },
      stored: () => work.stored(),
      hasRoomFor: (value) => work.text.hasRoomFor(value),
      wake: this.#wake,
    });
    if (this.#interruption) attempts.interrupt(this.#interruption);
    const replay = new Replay(journal, {
      now: () => this.#now,
      quiet: quietOn(platform),
      isInStep: () => attempts.current !== undefined,
      bytes: () => work.text.bytes,
      late: (reason) => {
        log.error("A call came too late, and did nothing", { reason });
        this.#wake();
      },
    });
    return [replay, attempts];
  }

  #recorded(entry: Entry): void {
    const { text } = this.work;
    text.add(entry);
    if (entry.type === "stop" || entry.type === "end") endOutput(this.#run, entry, this.#replay.hasEnded);
    if (entry.type === "start") setStatus(text, "running");
    if (entry.type === "control") this.work.wasControlled = true;
    if (entry.type !== "log") this.work.recorded();
  }

  /** Ends the delivery without the journal. With a reason, the run is blocked. */
  #putOff(reason?: string): void {
    const delayMs = reason === undefined ? PAUSE_MS : block(this.#run, reason);
    const isStopped = reason === undefined && this.#interruption !== undefined;
    this.#ending = isStopped ? RELEASED : goingOn(() => ({ kind: "retry", delayMs, isFree: true }));
  }

  // --- the loop ---

  /** Does one thing, or waits for news. */
  async #advance(): Promise<void> {
    const { work } = this;
    const { running } = this.#attempts;
    const isLeaving = this.#interruption !== undefined || work.outbox.needsVerdict;
    this.#hasNews = false;
    if (work.isFull && !isLeaving) return this.#wait(Infinity);
    const [call, outcome] = this.#attempts.takeEnded() ?? [];
    if (call !== undefined) {
      // The step may have sent a signal to this run, so the known signals are out of date.
      this.#signalsAt = 0;
      if (outcome !== undefined || this.#interruption === undefined) work.madeProgress();
      return outcome && this.#settle(call, outcome);
    }
    const { restart, hasTakenKept = false } = work.text.fields;
    const signals = withEarly(
      work.text.fields,
      restart ? [...this.#signals, [restart.id, controlValue(restart)]] : this.#signals,
    );
    const { deadlineMs } = this.#workflow;
    const situation = {
      now: this.#now,
      fn: this.#replay,
      running,
      signals,
      signalsAt: this.#signalsAt,
      hasTakenKept,
      hasPausedKey: this.#hasPausedKey,
      deadlineMs,
    };
    const commands = plan(this.#journal, situation);
    const type = commands[0]?.type;
    const goesOn = type === "start" || type === "wait";
    if (goesOn && this.#canRead && this.#now >= this.#refreshAt) return void (await this.#refresh());
    let hasActed = false;
    for (const command of commands) {
      if (this.#ending !== undefined || (hasActed && work.isFull)) return;
      hasActed = (await this.#perform(command)) || hasActed;
    }
    if (hasActed || this.#ending !== undefined) return;
    if (running.size > 0) return this.#wait(this.#now + PAUSE_MS);
    // Unless the run has to leave, a read has failed.
    this.#ending = isLeaving ? RELEASED : goingOn((run) => suspended(run, run.now + PAUSE_MS));
  }

  /** Returns false if the command has to wait. */
  async #perform(command: Command): Promise<boolean> {
    const journal = this.#journal;
    const at = this.#now;
    switch (command.type) {
      case "control":
        journal.add({ type: "control", at, ...command.control });
        break;
      case "halt":
        journal.add({ type: "halt", at, ...command.halt });
        break;
      case "close":
        this.#close(command.call);
        break;
      case "settle":
        return !this.#replay.awaits(command.call) || this.#endWait(command.call, command.outcome);
      case "start":
        return this.#start(command.call);
      case "undo":
        journal.addCall({ at, kind: "undo", name: command.call.name, of: command.call.number });
        break;
      case "refresh":
        return this.#refresh();
      case "takeKept":
        return this.#takeKept();
      case "wait":
        await this.#wait(Math.min(command.until, this.#interruption ? Infinity : this.#nextReadAt));
        break;
      case "suspend":
        this.#ending = goingOn((run) => waiting(run, command.until));
        break;
      case "block":
        this.#ending = goingOn((run) =>
          suspended(run, Math.min(command.until, at + block(run, command.reason))),
        );
        break;
      case "restart":
        this.#ending = goingOn((run) => {
          this.work.restartedAt = command.control.listedAt;
          return restarted(run, command.control);
        });
        break;
      case "redrive":
        this.#ending = redriven(this.#run);
        break;
      case "finish":
        this.#ending = await finished(this.#run, this.#replay.returned);
    }
    return true;
  }

  readonly #wake = (): void => {
    this.#hasNews = true;
    this.#onNews?.();
  };

  /** Has the journal saved, and waits for news, but not beyond this time. */
  async #wait(until: number): Promise<void> {
    if (this.work.needsSave) this.#job.save(0, false);
    if (this.#hasNews) return;
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#onNews = resolve;
    const cancel =
      until === Infinity ? undefined : this.#context.platform.setTimer(until - this.#now, resolve);
    await promise;
    cancel?.();
  }

  get #nextReadAt(): number {
    return Math.max(this.#refreshAt, this.#readFailedAt + PAUSE_MS);
  }

  get #canRead(): boolean {
    return this.#interruption === undefined && this.#now >= this.#readFailedAt + PAUSE_MS;
  }

  /** Returns false if the broker could not be asked. */
  async #refresh(): Promise<boolean> {
    const askedAt = this.#now;
    if (!this.#canRead) return false;
    this.#refreshAt = askedAt + this.#context.signalPollMs();
    try {
      this.#signals = await this.#context.signalsOf(this.#job.delivery.id);
      this.#signalsAt = askedAt;
      return true;
    } catch {
      this.#readFailedAt = this.#now;
      return false;
    }
  }

  /** Returns false if the broker could not be asked. */
  async #takeKept(): Promise<boolean> {
    const { text } = this.work;
    if (!this.#canRead) return false;
    try {
      const { signals, write } = await takeKept(this.#context.readRecords, this.#job.delivery);
      text.set({ early: [...signals, ...(text.fields.early ?? [])], hasTakenKept: true });
      if (write !== undefined) text.put(write);
      return true;
    } catch (error) {
      this.#job.spending?.noticeLimit(error);
      this.#readFailedAt = this.#now;
      return false;
    }
  }

  // --- calls ---

  #stepOf(call: Call): StepWork {
    if (call.of === undefined) return this.#replay.workOf(call).step as StepWork;
    const step = this.#journal.calls[call.of] as Call;
    const { undo } = this.#stepOf(step);
    const { value } = step.outcome as CallOutcome;
    return {
      work: (attempt) => undo?.(value === undefined ? undefined : decodeValue(value), attempt),
      settings: this.#workflow.steps,
    };
  }

  async #start(call: Call): Promise<boolean> {
    const { outbox } = this.work;
    const attempts = this.#attempts;
    if (!isStep(call)) return this.#send(call, this.#replay.workOf(call).job as PlannedJob);
    if (this.#interruption !== undefined || outbox.needsVerdict) return false;
    attempts.start(call, this.#stepOf(call));
    return true;
  }

  async #send(call: Call, planned: PlannedJob): Promise<boolean> {
    const { outbox } = this.work;
    if (outbox.isFull || (!isRepeatable(planned) && this.#attempts.running.size > 0)) return false;
    let outcome: CallOutcome = { value: JSON.stringify(shownId(planned.job.id)) };
    try {
      await outbox.check(call, planned);
      outbox.add(call, planned);
    } catch (error) {
      outcome = { error: plainError(error) };
    }
    if (call.kind === "child" && outcome.error === undefined)
      this.#journal.add({ type: "start", at: this.#now, call: call.number, id: planned.job.id });
    else await this.#settle(call, outcome);
    this.work.madeProgress();
    return true;
  }

  /** Returns false if the result of a child could not be read. */
  async #endWait(call: Call, outcome: CallOutcome): Promise<boolean> {
    const reason = outcome.failure?.reason;
    let value: string | undefined;
    if (reason === "timeout") this.work.outbox.cancel(call);
    // The broker also reports a child as cancelled that is done, and whose answer never came.
    if (reason === "lost" || (reason === "cancelled" && outcome.failure?.at === undefined)) {
      if (!this.#canRead) return false;
      try {
        value = await keptResult(this.#context.openToRead(call.queue as string), call.id as string);
      } catch {
        this.#readFailedAt = this.#now;
        return false;
      }
    }
    await this.#settle(call, value === undefined ? outcome : { value });
    return true;
  }

  /** Records an outcome, and lets the function go on if it awaits that. */
  async #settle(call: Call, outcome: CallOutcome): Promise<void> {
    const { value, isHidden, message, error, stack, failure } = outcome;
    const isAwaited = this.#replay.awaits(call);
    const isHeld = isAwaited || call.kind === "undo" ? undefined : true;
    this.#journal.add({
      type: "end",
      at: this.#now,
      call: call.number,
      value,
      isHidden,
      message,
      error,
      stack,
      failure,
      isHeld,
    });
    if (isAwaited) await this.#replay.deliver(call, outcome.wasGiven === true);
  }

  #close(call: Call): void {
    const { halt } = this.#journal;
    this.#journal.add({ type: "close", at: this.#now, call: call.number });
    if (call.id !== undefined) this.work.outbox.cancel(call);
    const reason = new DOMException(halt?.error.message ?? "The step has lost its race", "AbortError");
    this.#attempts.close(call, halt?.reason === "failed" ? undefined : reason);
  }

  // --- what the worker calls ---

  abort(reason: Error): void {
    this.#interruption ??= reason;
    this.#attempts.interrupt(reason);
    this.work.stop(reason);
    this.#wake();
  }

  callFailed(): void {
    this.#attempts.expose();
  }

  notify(): void {
    this.#refreshAt = this.#now;
    this.#wake();
  }

  complete(plain: Verdict, outcome: Outcome, doesNotFit?: string): Ending {
    const attempts = this.#attempts;
    const hadSteps = attempts.running.size > 0;
    // The worker has stopped waiting. Outcomes reach the function in the next delivery.
    attempts.abandon();
    for (let next = attempts.takeEnded(); next !== undefined; next = attempts.takeEnded())
      if (next[1] !== undefined) this.#hold(next[0], next[1]);
    let ending = this.#ending ?? RELEASED;
    if (ending === RELEASED && doesNotFit !== undefined) {
      for (const call of attempts.cutOff) {
        const last = attempts.fail(call, this.#stepOf(call).settings, new Error(doesNotFit), true);
        if (last !== undefined) this.#hold(call, last);
      }
      // The next drain must not begin with this run again.
      ending = this.#later(attempts.cutOff.length > 0 ? PAUSE_MS : block(this.#run, doesNotFit), outcome);
    } else if (hadSteps && plain.kind === "retry") ending = this.#later(plain.delayMs, outcome);
    this.#ending = ending;
    this.#wake();
    return { outcome: ending.outcome, verdict: this.work.complete(ending.verdict(this.#run)), isWhole: true };
  }

  #hold(call: Call, outcome: CallOutcome): void {
    this.#journal.add({ type: "end", at: this.#now, call: call.number, ...outcome, isHeld: true });
  }

  #later(delayMs: number, outcome: Outcome): Conclusion {
    const error = "A step did not end in time. Pass its signal on, or split it into smaller steps";
    return { verdict: () => ({ kind: "retry", delayMs, isFree: true, error }), outcome };
  }
}
