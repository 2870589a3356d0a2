/**
 * Runs a workflow's function against its journal. The function runs in rounds: it gets one outcome, and goes
 * on until it is blocked. Calls that the journal has are compared with it. Later ones are added.
 *
 * @module
 */

import type { RunStepOptions } from "../define/run.ts";
import { decodeValue } from "../define/values.ts";
import type { Workflow } from "../define/workflow.ts";
import {
  describeThrown,
  InvalidOptionError,
  NotSupportedError,
  StepError,
  stackOf,
  TooLargeError,
} from "../errors.ts";
import { isPermanent } from "../job/running/permanent_errors.ts";
import type { CallEntry, CallOutcome, Halt } from "../job/saved_run.ts";
import { errorOfChild } from "../job/waits/answers.ts";
import type { Platform } from "../platform.ts";
import { plainError } from "../util/plain_error.ts";
import { type PromiseUse, watchUse } from "../util/watched_promise.ts";
import type { StepWork } from "./attempts.ts";
import { lostWrite } from "./changed_variables.ts";
import { hashOfCode } from "./code_hash.ts";
import { type Call, isValueLost, type Journal, type ScriptLine } from "./journal/journal.ts";
import type { OutboxJob } from "./outbox.ts";
import { type FunctionState, STUCK_RUN_ADVICE, STUCK_RUN_REASON } from "./plan.ts";

const MAX_CALLS = 25_000;
const MAX_BYTES = 32_000_000;

const READ_FIRST =
  "allowReads does not cover reads beside an open call. Read before the branches, or in their steps";
const CHANGING_VALUES =
  "look outside steps for the clock, randomness, changing data or a variable that a step has set, and use run.now() or a step's value instead";

export interface ReplayHost {
  /** Unix milliseconds. */
  now(): number;
  readonly workflow: Workflow;
  readonly platform: Pick<Platform, "setTimer" | "defer" | "containRejections">;
  /** Called before the replay waits for code outside steps. */
  onRead(): void;
  /** Reports a rejection that the function has not handled yet, after it was given a failure. */
  onRejection(reason: unknown): void;
  /** Reports a message for a receive that the function had gone past, or has never awaited. */
  onIgnored(name: string): void;
  /** Returns the step or undo whose function is the caller. */
  currentStep(): Call | undefined;
  /** The size of the stored journal. */
  bytes(): number;
  /** Reports a call that the function has made after it awaited something other than a call of `run`. */
  late(reason: string): void;
}

/** The work that the function has given with a call. */
interface CallWork {
  readonly step?: Omit<StepWork, "inContext">;
  readonly inContext?: StepWork["inContext"] | undefined;
  readonly job?: OutboxJob;
  readonly undo?: RunStepOptions["undo"];
}

type NewCall = Pick<CallEntry, "kind" | "name" | "until" | "queue" | "hasUndo" | "isRefused">;

interface MadeCall extends CallWork {
  /** Unset once the call is released. */
  readonly pending?: PromiseWithResolvers<unknown>;
  /** Its place among the outcomes that the function has got. */
  place?: number;
  readonly use?: PromiseUse;
  /** The round that has made it. */
  readonly round: number;
  /** The value of `run.now()` in that round. */
  readonly now: number;
  /** The calls that lose when this one ends, for each of its races. */
  readonly races: (readonly Call[])[];
}

/** How the function has ended, unless it threw. */
export type Returned = { readonly value: unknown } | { readonly next: OutboxJob };

export class Replay implements FunctionState {
  blocked: string | undefined;
  /** The call of the journal that the function does not fit. */
  blockedAt: Call | undefined;
  halt: Halt | undefined;
  /** The error that has halted the function, as it was thrown. */
  thrown: unknown;
  returned: Returned | undefined;
  skippedFrom: number | undefined;
  /** True if it is blocked because it has broken a rule. Another replay could then repeat a side effect. */
  hasBrokenRule = false;
  /** Set if it is blocked because code outside steps has failed, and has attempts left. */
  failedRead: { readonly error: unknown } | undefined;
  readonly losers = new Map<Call, number>();
  /** The values that could not be stored. Their undos can run only in this delivery. */
  readonly unstored = new Map<Call, unknown>();
  /** The open steps that have run beside this function, so that it has their writes to its variables. */
  readonly begunSteps = new Set<Call>();
  /** The names that parallel branches have called. Timing has decided how their calls are counted. */
  readonly unordered = new Set<string>();
  /** True while the function repeats what it has done before. */
  isRepeating = false;
  readonly #journal: Journal;
  #host: ReplayHost;
  readonly #made = new Map<Call, MadeCall>();
  readonly #callOf = new WeakMap<object, Call>();
  /** The errors that calls have thrown. */
  readonly #thrownBy = new Map<unknown, Call>();
  readonly #changes = new Map<string, boolean>();
  /** The number of the journal's lines that the function has repeated or added. */
  #position = 0;
  /** The latest time among the outcomes that the function has got. Workers' clocks differ. */
  #now: number;
  #isInRound = false;
  /** The last round in which the function has made a call. */
  #calledIn = 0;
  /**
   * True once the function has got a failure. It stays true, because a helper may rethrow that in any round.
   */
  #hadFailure = false;
  /** The calls that the function can await. */
  readonly #open = new Set<Call>();
  /** The names of its steps and children, under `allowReads`. */
  readonly #names = new Set<string>();
  #endRead: (() => void) | undefined;
  /** False before the function starts, and once it has ended or awaits a call that never resolves. */
  #canGoOn = false;
  #onStop: (() => void) | undefined;
  #interruption: Error | undefined;
  /** The number of rounds so far. */
  rounds = 0;

  constructor(journal: Journal, host: ReplayHost) {
    this.#journal = journal;
    this.#now = journal.beganAt;
    this.#host = host;
  }

  /** Lets the function go on in another delivery. */
  moveTo(host: ReplayHost): void {
    this.#host = host;
  }

  get hasEnded(): boolean {
    return this.returned !== undefined;
  }

  get hasReturned(): boolean {
    return this.returned !== undefined && "value" in this.returned;
  }

  /** Resolves when the function's own code, such as a read, has ended. Undefined if it only awaits calls. */
  untilStopped(): Promise<void> | undefined {
    if (!this.#canGoOn || this.#open.size > 0) return undefined;
    return new Promise((resolve) => (this.#onStop = resolve));
  }

  #stop(): void {
    this.#canGoOn = false;
    this.#onStop?.();
  }

  get #next(): ScriptLine | undefined {
    return this.#journal.script[this.#position];
  }

  /** True if the journal has further lines, so that the function's next call cannot be a new one. */
  get isInJournal(): boolean {
    return this.#next !== undefined;
  }

  workOf(call: Call): CallWork {
    return this.#made.get(call) ?? {};
  }

  /** Returns the work of a step or an undo. */
  stepOf(call: Call): StepWork {
    const declared = this.#journal.calls[call.of ?? call.number] as Call;
    const { step, undo, inContext } = this.workOf(declared);
    if (declared === call) return { ...step, inContext } as StepWork;
    const work: StepWork["work"] = (attempt) => {
      const { value } = declared.success as CallOutcome;
      if (isValueLost(declared.success)) return undo?.(this.unstored.get(declared), attempt);
      return undo?.(value === undefined ? undefined : decodeValue(value), attempt);
    };
    return { work, settings: this.#host.workflow.steps, inContext } as StepWork;
  }

  canUndo(call: Call): boolean {
    return this.workOf(call).undo !== undefined && (!isValueLost(call.success) || this.unstored.has(call));
  }

  /** True if the function may still get the call's outcome. */
  awaits(call: Call): boolean {
    const isStopped = (this.blocked ?? this.halt ?? this.#journal.halt) !== undefined;
    return !isStopped && this.#made.has(call) && this.#journal.open.has(call) && !this.losers.has(call);
  }

  /** Waits for the app's context. Returns false if that has failed, which counts like a failed read. */
  async prepare(opening: Promise<void>): Promise<boolean> {
    const { platform, workflow, now } = this.#host;
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    const message = `It took longer than the timeout of ${workflow.steps.timeoutMs} ms`;
    const cancel = platform.setTimer(workflow.steps.timeoutMs, () => reject(new Error(message)));
    this.#endRead = () => reject(this.#interruption);
    opening.then(resolve, reject);
    try {
      await promise;
      return true;
    } catch (error) {
      this.blocked = `The app's context has failed: ${describeThrown(error)}`;
      this.thrown = error;
      if (this.#hasAttemptAfter(error)) this.failedRead = { error };
      else if (!this.#journal.halt)
        this.#journal.add({ type: "halt", at: now(), reason: "failed", error: plainError(error) });
      return false;
    } finally {
      cancel();
    }
  }

  /** Calls the function, and gives it the journal's outcomes. */
  async start(fn: () => unknown, isFirstTime: boolean): Promise<void> {
    this.isRepeating = !isFirstTime;
    this.#canGoOn = true;
    await this.#round(() => {
      new Promise((resolve) => resolve(fn())).then(
        (value) => this.end({ value }),
        (error) => {
          this.#stop();
          this.#threw(error);
        },
      );
    });
    for (let line = this.#next; line && this.blocked === undefined; line = this.#next) {
      // With `allowReads`, a replay may end early because a read has found other data. That blocks no run.
      if (this.#host.workflow.allowsReads && (this.halt || (this.hasEnded && line.type === "call"))) {
        const { script, calls } = this.#journal;
        const first = script.slice(this.#position).find(({ type }) => type === "call");
        this.skippedFrom = first?.call.number ?? calls.length;
        break;
      }
      if (this.halt !== undefined)
        this.#differs(`throws ${this.halt.error.name} (${this.halt.error.message})`);
      else if (this.#awaitsOther) this.#blockOnce(STUCK_RUN_REASON);
      else if (line.type === "call") this.#differs(this.hasEnded ? "returns" : "makes no call");
      else if (this.losers.has(line.call)) this.#differs("lets that call lose a race");
      else await this.deliver(line.call, true);
    }
    this.isRepeating = false;
  }

  /**
   * Gives the function the outcome that is next in the journal.
   *
   * @param isRepeat true if the function has had this outcome before.
   */
  async deliver(call: Call, isRepeat: boolean): Promise<void> {
    const made = this.#made.get(call) as MadeCall;
    const skipped = this.begunSteps.delete(call) ? undefined : made.step;
    const lost = skipped && lostWrite(this.#host.workflow.fn, skipped.work, call.name);
    if (lost) {
      this.blocked = lost;
      this.blockedAt = call;
      return;
    }
    const { value, error, failure } = call.outcome as CallOutcome;
    made.place = this.#position++;
    this.#now = Math.max(this.#now, call.outcome?.at ?? 0);
    this.#open.delete(call);
    for (const loser of made.races.flat()) if (loser !== call) this.#lose(loser);
    const { resolve, reject } = made.pending as PromiseWithResolvers<unknown>;
    if (!(error ?? failure)) this.#release(call, made);
    this.isRepeating = isRepeat;
    this.#hadFailure ||= Boolean(error ?? failure);
    await this.#round(() => {
      const thrown = failure
        ? errorOfChild({ queue: call.queue as string, id: call.id as string }, failure)
        : error && new StepError(call.name, structuredClone(error));
      if (thrown === undefined) return resolve(value === undefined ? undefined : decodeValue(value));
      this.#thrownBy.set(thrown, call);
      reject(thrown);
    });
    const isPassed = made.round < this.#calledIn && this.#calledIn < this.rounds && made.races.length === 0;
    const isIgnored = made.use?.hasLost || (isPassed && made.use?.isUsed);
    if (call.outcome?.message && isIgnored && !isRepeat && !(this.returned ?? this.halt))
      this.#host.onIgnored(call.name);
    this.isRepeating = false;
  }

  /** Frees the value, the promise and the closure of a call that has succeeded, unless an undo needs them. */
  #release(call: Call, { step, undo, place, round, now }: MadeCall): void {
    if ((call.kind !== "step" && call.kind !== "child") || undo || call.outcome?.left === "undos") return;
    const settled = step && { step: { settings: step.settings, work: noWork } };
    this.#made.set(call, { ...settled, place: place as number, round, now, races: [] });
    this.#journal.dropValue(call);
  }

  async #round(begin: () => void): Promise<void> {
    const { platform, onRejection } = this.#host;
    const enter = (): void => {
      this.#isInRound = true;
      this.rounds += 1;
      begin();
    };
    if (this.#hadFailure && platform.containRejections)
      await platform.containRejections(enter, this.isRepeating ? () => {} : onRejection);
    else {
      enter();
      await this.#quiet();
    }
    while (this.#host.workflow.allowsReads && this.#awaitsOther && this.#neededForMs > 0) {
      await this.#read();
      await this.#quiet();
    }
    this.#isInRound = false;
  }

  /** Resolves in a later tick of the event loop, when no promise has a callback left to run. */
  #quiet(): Promise<void> {
    const { platform } = this.#host;
    return new Promise((resolve) =>
      platform.defer ? platform.defer(resolve) : platform.setTimer(0, resolve),
    );
  }

  /** True if the function awaits something, and has no open call. */
  get #awaitsOther(): boolean {
    return this.#open.size === 0 && (this.returned ?? this.halt ?? this.blocked) === undefined;
  }

  /** After a halt or its deadline, a run needs its function only as far as the journal goes. */
  get #neededForMs(): number {
    const { halt, hasReturned, since } = this.#journal;
    if (this.#next !== undefined || (hasReturned && !halt)) return Infinity;
    return halt ? 0 : since + (this.#host.workflow.deadlineMs ?? Infinity) - this.#host.now();
  }

  /** Waits for the function's next move. */
  async #read(): Promise<void> {
    if (this.#interruption) return this.#threw(this.#interruption);
    const { timeoutMs } = this.#host.workflow.steps;
    const { promise, resolve } = Promise.withResolvers<void>();
    const message = `The code outside steps ran longer than the timeout of ${timeoutMs} ms`;
    const ms = Math.min(timeoutMs, this.#neededForMs);
    const cancel = this.#host.platform.setTimer(ms, () =>
      ms < timeoutMs ? resolve() : this.#threw(new DOMException(message, "TimeoutError")),
    );
    this.#endRead = resolve;
    this.#host.onRead();
    await promise;
    cancel();
  }

  /** Stops waiting for code outside steps. */
  interrupt(reason: Error): void {
    this.#interruption ??= reason;
    this.#endRead?.();
  }

  // --- what the function does ---

  /** Returns false if the function must not make this call, or any other. It must then never resolve. */
  allows(what: string): boolean {
    if (this.#mayCall(what)) return true;
    this.#stop();
    return false;
  }

  #mayCall(what: string): boolean {
    if (this.#host.currentStep())
      throw new NotSupportedError(`Cannot call ${what} inside a step. Call it between steps`);
    return this.#isOnTime(`calls ${what}`);
  }

  call(asked: NewCall, work: CallWork = {}): Promise<unknown> {
    const pending = Promise.withResolvers<unknown>();
    // The function may await it later, or not at all. The failure is logged anyway.
    pending.promise.catch(noWork);
    const call = this.#mayCall(describe(asked)) ? this.#match(asked) : undefined;
    if (call === undefined) this.#stop();
    else {
      this.#canGoOn = !this.hasEnded;
      const oldest = this.#open.values().find(({ kind }) => kind !== "signal" && kind !== "message");
      if (oldest && this.#made.get(oldest)?.round !== this.rounds) this.unordered.add(call.name);
      this.#position += 1;
      this.#calledIn = this.rounds;
      const use = watchUse(pending.promise);
      this.#made.set(call, { ...work, pending, use, races: [], round: this.rounds, now: this.#now });
      this.#open.add(call);
      this.#callOf.set(pending.promise, call);
    }
    return pending.promise;
  }

  #match(asked: NewCall): Call | undefined {
    const journal = this.#journal;
    const line = this.#next;
    if (this.skippedFrom !== undefined) return undefined;
    if (this.#host.workflow.allowsReads && (asked.kind === "step" || asked.kind === "child")) {
      if (line === undefined && journal.halt === undefined && this.#names.has(asked.name))
        return void this.#blockOnce(
          `The workflow calls ${describe(asked)} twice. With allowReads, names must not repeat, so add the item's id`,
        );
      this.#names.add(asked.name);
    }
    if (line !== undefined) {
      const isSame = line.type === "call" && describe(line.call) === describe(asked);
      if (isSame && (asked.hasUndo || !line.call.hasUndo)) return line.call;
      return void this.#differs(`calls ${describe(asked)}${isSame ? " without its undo" : ""}`);
    }
    if (journal.halt !== undefined) return undefined;
    this.isRepeating = false;
    if (this.outgrows(asked, 1)) return undefined;
    return journal.addCall({ ...asked, at: this.#host.now(), code: hashOfCode(this.#host.workflow) });
  }

  /** If the journal has no room for more of a call, fails the run and returns the error. */
  outgrows(call: NewCall, newCalls: number): Halt["error"] | undefined {
    const fits = newCalls === 0 || this.#journal.calls.length + newCalls <= MAX_CALLS;
    if (fits && this.#host.bytes() < MAX_BYTES) return undefined;
    const message = `A run may have ${MAX_CALLS} calls and ${MAX_BYTES} bytes, and ${describe(call)} would exceed that. Use run.continue before, or store less`;
    const error = plainError(new TooLargeError(message));
    this.halt ??= { reason: "failed", error };
    return error;
  }

  /** Returns the call of a promise that {@linkcode Replay.call} has returned. */
  callOf(promise: unknown): Call | undefined {
    return this.#callOf.get(promise as object);
  }

  /** Returns the index of the first call that ends. The others lose. */
  race(calls: readonly Call[]): Promise<number> {
    const made = calls.map((call) => this.#made.get(call) as MadeCall);
    const places = made.map(({ place = Infinity }) => place);
    const first = places.indexOf(Math.min(...places));
    if (places[first] === Infinity) {
      for (const { races } of made) races.push(calls);
      return Promise.race(calls.map((call, index) => this.#promiseOf(call).then(() => index)));
    }
    const taken = calls.find((call, index) => index !== first && call.outcome?.message && !this.isOpen(call));
    if (taken !== undefined)
      throw new InvalidOptionError(
        `run.race would drop the message that an earlier run.receive("${taken.name}") has taken. Call receive within the race`,
      );
    for (const call of calls) if (call !== calls[first]) this.#lose(call);
    return Promise.resolve(first);
  }

  #promiseOf(call: Call): Promise<unknown> {
    return this.#made.get(call)?.pending?.promise as Promise<unknown>;
  }

  #lose(call: Call): void {
    if (this.losers.has(call)) return;
    // A journal without a seed may rely on its finished losers.
    const hasWork = this.#journal.seed !== undefined && (call.hasUndo || call.outcome?.left === "undos");
    if (!this.#open.delete(call) && !hasWork) return;
    this.losers.set(call, this.#position);
    // The function must not get a value that is undone. `await` calls `then` only if the constructor differs.
    void Object.assign(this.#promiseOf(call), {
      constructor: undefined,
      // biome-ignore lint/suspicious/noThenProperty: the object is a promise
      then: () => new Promise(() => this.#stop()),
    });
  }

  /** True if the function has neither got a call's outcome, nor let it lose a race. */
  isOpen(call: Call): boolean {
    return this.#open.has(call);
  }

  /** True if a wait has ended without its signal, or has lost a race. */
  leftSignal(call: Call): boolean {
    return this.losers.has(call) || (this.#made.get(call)?.place !== undefined && !call.outcome?.value);
  }

  /** A step gets the time of its call, so that neither its attempt nor a parallel branch changes that. */
  now(): number {
    const step = this.#host.currentStep();
    const made = step && this.#made.get(this.#journal.calls[step.of ?? step.number] as Call);
    return made?.now ?? this.#now;
  }

  changed(name: string): boolean {
    const journal = this.#journal;
    const isAllowed = this.#mayCall(`run.changed("${name}")`);
    const isNew = isAllowed && this.#next === undefined && journal.halt === undefined;
    const answer = this.#changes.get(name) ?? (journal.changes.has(name) || isNew);
    if (answer && !journal.changes.has(name)) journal.add({ type: "change", at: this.#host.now(), name });
    this.#changes.set(name, answer);
    return answer;
  }

  end(returned: Returned): void {
    this.#stop();
    if (!this.#isOnTime("returns") || this.returned !== undefined) return;
    this.returned = returned;
    for (const [call, { use }] of this.isRepeating ? [] : this.#made)
      if (call.outcome?.message && use?.isUsed === false) this.#host.onIgnored(call.name);
  }

  #threw(thrown: unknown): void {
    if (!this.#isOnTime("throws")) return;
    const call = this.#thrownBy.get(thrown);
    if (call === undefined && this.#isRetried(thrown)) {
      this.failedRead = { error: thrown };
      this.blocked = `The code outside steps has failed: ${describeThrown(thrown)}`;
      return;
    }
    const { error, stack, failure } = call?.outcome ?? {};
    this.thrown = thrown;
    this.halt ??= {
      reason: "failed",
      error: error ?? failure?.error ?? plainError(thrown),
      stack: stack ?? (thrown instanceof Error ? stackOf(thrown)?.slice(0, 2_000) : undefined),
      step: call?.label,
    };
  }

  /** True if the function is called again after this error of its own. */
  #isRetried(thrown: unknown): boolean {
    const isNeeded = !this.#journal.halt || this.#next;
    if (!this.#host.workflow.allowsReads || !isNeeded || this.#thrownBy.has(Object(thrown).cause))
      return false;
    return this.#hasAttemptAfter(thrown);
  }

  #hasAttemptAfter(thrown: unknown): boolean {
    const isLast = this.#journal.retries.length + 1 >= this.#host.workflow.steps.maxAttempts;
    return this.#interruption !== undefined || !(isLast || isPermanent(thrown));
  }

  /** Returns false if the function's move does not count. */
  #isOnTime(verb: string): boolean {
    this.#endRead?.();
    if (this.#isInRound) return (this.blocked ?? this.halt) === undefined;
    if (this.#host.workflow.allowsReads && (this.failedRead ?? this.halt ?? this.#journal.halt)) return false;
    const advice = this.#host.workflow.allowsReads ? READ_FIRST : STUCK_RUN_ADVICE;
    const reason = `The workflow ${verb} after it has awaited something that is not a call of run. ${advice}`;
    // Undos go on, because they need nothing more from the function.
    if (this.#journal.halt === undefined) this.#blockOnce(reason);
    this.#host.late(reason);
    return false;
  }

  #blockOnce(reason: string): void {
    this.hasBrokenRule ||= this.blocked === undefined;
    this.blocked ??= reason;
  }

  #differs(what: string): void {
    const { script } = this.#journal;
    const line =
      script.slice(this.#position).find(({ type }) => type === "call") ?? (this.#next as ScriptLine);
    const recorded = `${line.type === "end" ? "the end of " : ""}${describe(line.call)}`;
    const when = line === this.#next ? "here" : "later";
    if (this.blocked === undefined) this.blockedAt = line.call;
    const advice = adviceFor(line.call, this.#host.workflow);
    this.blocked ??= `The code does not fit the journal: it ${what}, and the journal has ${recorded} ${when}. ${advice}`;
  }
}

/** Returns the likely cure for a function that has not repeated this call. */
function adviceFor({ code }: Call, workflow: Workflow): string {
  if (code === undefined) return `After a deploy, roll back or use run.changed. Otherwise ${CHANGING_VALUES}`;
  if (code === hashOfCode(workflow))
    return `The workflow's own function is unchanged, so ${CHANGING_VALUES}. If a deploy has changed one of its helpers, use run.changed`;
  const ofReads = workflow.allowsReads ? ". If a read's result has changed, it belongs in a step" : "";
  return `Roll back, or use run.changed${ofReads}`;
}

function noWork(): void {}

function describe({ kind, name, queue }: NewCall): string {
  return `${kind} "${name}"${queue === undefined ? "" : ` of queue ${queue}`}`;
}
