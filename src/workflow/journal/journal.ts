/**
 * A run's journal, and the state that its entries add up to. Pure.
 *
 * @module
 */

import type { NotUndone } from "../../define/failed_job.ts";
import { withoutMarks } from "../../job/key_marks.ts";
import type { CallEntry, CallOutcome, Halt, JournalEntry, ParsedBody } from "../../job/saved_run.ts";

/** A call with all that the journal says about it. */
export interface Call extends CallEntry {
  readonly number: number;
  /** The name with its count, such as `send #2` for the second call named `send`. */
  readonly label: string;
  readonly count: number;
  /** The id of its child, once that is enqueued. */
  id?: string | undefined;
  /** True from an attempt's `start` until its `stop` or `end`. */
  isStarted: boolean;
  /** True if a crash or an interruption has ended one of its attempts, and it has no outcome yet. */
  isCut: boolean;
  startVersion?: number | undefined;
  isClosed: boolean;
  closedAt?: number | undefined;
  /** See the entry `close`. */
  lostAt?: number | undefined;
  /** The outcome that says its work is done, also if that came too late for the function. */
  success?: CallOutcome | undefined;
  failures: number;
  lastError?: string | undefined;
  /** When its first attempt that was retried has failed. */
  failingSince?: number | undefined;
  /** When its sleep, timeout or backoff ends. */
  dueAt?: number | undefined;
  outcome?: (CallOutcome & { readonly at: number }) | undefined;
}

/** One thing that the function has done or received. */
export interface ScriptLine {
  readonly type: "call" | "end";
  readonly call: Call;
}

type EntryOf<Type extends JournalEntry["type"]> = JournalEntry & { readonly type: Type };

/** The characters that a stored log line adds to its text. */
const LOG_OVERHEAD = 60;
/** A cancelled child may be silent for this long before its parent looks whether it has begun at all. */
const FIRST_PROBE_MS = 1_000;
const MANY_WAITS = 10;
/** The most calls or signals that an alert lists. Also limits the calls that a run inherits. */
export const MAX_NAMED = 100;

export class Journal {
  /** The entries that count. A `rewind` removes some. */
  entries: JournalEntry[] = [];
  calls: Call[] = [];
  /** The lines that a replay must repeat. */
  script: ScriptLine[] = [];
  /** The calls that are not closed, and whose outcome the function does not have. */
  open = new Set<Call>();
  /** The steps and children that have succeeded and are not undone, in the order of their ends. */
  undoable = new Set<Call>();
  /** The steps with an undo that have an attempt in flight or had one cut off. Their work may be done. */
  unsure = new Set<Call>();
  /** The calls that have lost a race, and the children that have timed out. */
  losers = new Set<Call>();
  /** The closed children whose answers the run waits for. */
  stopping = new Set<Call>();
  /** The undos that have used up their attempts, and the closed children whose undos have. */
  failedUndos: Call[] = [];
  /** The failures of the code outside steps since the last line of the script. */
  retries: EntryOf<"retry">[] = [];
  changes = new Set<string>();
  halt: Halt | undefined;
  hasReturned = false;
  isFinished = false;
  isPaused = false;
  /** The ids of the controls that were carried out. */
  readonly controls = new Set<string>();
  /** The names of the signals whose messages it has received, oldest first. A `rewind` removes none. */
  readonly received = new Set<string>();
  /** The ids of all its children. A `rewind` removes none. */
  readonly childSeeds = new Set<string>();
  /** Why each call's work may remain, by its number. A `resume` forgets attempts, but not this. */
  readonly #remains = new Map<number, NotUndone["reason"] | "undone">();
  /** The next two come from earlier journals, or from before a restart. See `Inheritance`. */
  starters: readonly string[] = [];
  inherited: readonly NotUndone[] = [];
  seed: string | undefined;
  body: string | undefined;
  parsed: ParsedBody | undefined;
  /** When the run began, or was last restarted. */
  since = 0;
  /** The value of `run.now()` before the first outcome. A `rewind` keeps it. */
  beganAt = 0;
  round = 0;
  /** The characters that its log lines take. */
  logLength = 0;
  /** True if the function may be replayed again without a new load. */
  keepsValues = false;
  #counts = new Map<string, number>();
  #waits = 0;
  #hadWorkWithoutUndo = false;
  /** See the entry `return`. */
  #skippedFrom = Infinity;
  /** Receives each new entry, to store it. */
  onAdd: (entry: JournalEntry) => void;

  constructor(entries: Iterable<JournalEntry>, onAdd: (entry: JournalEntry) => void = () => {}) {
    for (const entry of entries) this.#apply(entry);
    this.onAdd = onAdd;
  }

  add(entry: JournalEntry): void {
    this.#apply(entry);
    this.onAdd(entry);
  }

  addCall(entry: Omit<CallEntry, "type" | "round">): Call {
    const code = entry.code === this.calls.at(-1)?.code ? undefined : entry.code;
    this.add({ type: "call", ...entry, round: this.round || undefined, code });
    return this.calls.at(-1) as Call;
  }

  /** Frees the value of a call that has ended. The store still has it. */
  dropValue({ outcome }: Call): void {
    if (outcome?.value !== undefined && !this.keepsValues) Object.assign(outcome, { value: undefined });
  }

  /** True if the run has waited so often that it will probably wait again. */
  get wakesOften(): boolean {
    return this.#waits >= MANY_WAITS;
  }

  /** The children whose answers the run waits for. */
  get children(): Call[] {
    return [...this.open, ...this.stopping].filter(
      ({ id, outcome, isClosed }) => id && (isClosed || !outcome),
    );
  }

  /** True if a step or a child without an undo may have acted, also before a `rewind`. */
  get hasWorkWithoutUndo(): boolean {
    const attempts = new Map<Call, number>();
    for (const entry of this.entries) {
      const call = "call" in entry ? this.calls[entry.call] : undefined;
      if (call === undefined || call.hasUndo || call.kind === "undo") continue;
      const count = attempts.get(call) ?? 0;
      const wasWithdrawn = entry.type === "stop" && isStep(call) && !entry.isCut && entry.error === undefined;
      if (entry.type === "start") attempts.set(call, count + 1);
      else if (wasWithdrawn) attempts.set(call, count - 1);
      else if ("left" in entry && entry.left === "nothing") attempts.delete(call);
    }
    return this.#hadWorkWithoutUndo || [...attempts.values()].some((count) => count > 0);
  }

  /** Returns the work that remains if the run ends now. With `losersOnly`, the rest is wanted. */
  notUndone(losersOnly = this.halt === undefined): NotUndone[] {
    const own = this.calls.flatMap((call): NotUndone[] => {
      const isUnsure =
        this.unsure.has(call) ||
        (call.id && !call.success && (this.open.has(call) || this.stopping.has(call)));
      const reason = this.#remains.get(call.number) ?? (isUnsure ? "no-answer" : "undone");
      // The function has not declared this undo again, so it neither wants the work nor can take it back.
      const isSkipped = call.hasUndo && call.number >= this.#skippedFrom;
      return reason === "undone" || (losersOnly && call.lostAt === undefined && !isSkipped)
        ? []
        : [{ step: call.label, reason: isSkipped && reason === "crashed" ? "no-undo" : reason }];
    });
    const isWanted = ({ reason, isEarlier }: NotUndone): boolean =>
      losersOnly && (reason === "continued" || reason === "restarted") && !isEarlier;
    return [...own, ...this.inherited.filter((one) => !isWanted(one))];
  }

  /** Returns `inherited` after a restart. That adds the repeated calls, whose earlier work is never undone. */
  leftByRestart(from = 0): NotUndone[] {
    const named = this.inherited.flatMap(({ step, reason }) => (reason === "restarted" ? step : []));
    const repeated = new Set(this.calls.slice(from).map(({ label }) => label));
    const added = this.notUndone(false)
      .filter((one) => !this.inherited.includes(one) && repeated.has(one.step) && !named.includes(one.step))
      .map(({ step }): NotUndone => ({ step, reason: "restarted" }));
    return [...this.inherited, ...added.slice(0, MAX_NAMED - named.length)];
  }

  /** Returns the calls that were undone, but would count again if the run went back to this call. */
  undoneBefore(from: Call | undefined): Call[] {
    const [undone, givenUp] = [this.#undone, this.#givenUp(from)];
    return this.calls
      .slice(0, from?.number)
      .filter(({ number }) => undone.has(number) && !givenUp.has(number));
  }

  /** Returns a child from before this call that a restart would start again, with other keys. */
  childBefore({ number }: Call): Call | undefined {
    const kept = new Set(this.#before(number).map((entry) => entry.type === "start" && entry.id));
    return this.calls.slice(0, number).find(({ id }) => id && !kept.has(id));
  }

  get #undone(): Set<number | undefined> {
    return new Set(this.calls.map(({ of }) => of));
  }

  /**
   * Returns the numbers of the calls that going back to this call does not reopen: undos, and earlier losers.
   * For a `resume`, a later loser also stays lost if it was undone before the function could use its value.
   */
  #givenUp(from: Call | undefined): Set<number> {
    const [line, undone] = [this.#lineOf(from), this.#undone];
    for (const [index, { type, call }] of this.script.entries())
      if (from || (type === "end" && (index < line || hasFailed(call)))) undone.delete(call.number);
    return new Set(
      this.calls.flatMap(({ number, kind, lostAt }) =>
        kind === "undo" || (lostAt !== undefined && (lostAt <= line || undone.has(number))) ? number : [],
      ),
    );
  }

  /** Returns the line of the script that a restart goes back to. Without a call, that of a `resume`. */
  #lineOf(from: Call | undefined): number {
    const [type, call] = from ? ["call", from] : ["end", this.#lastFailures()[0]];
    return call
      ? this.script.findIndex((line) => line.type === type && line.call === call)
      : this.script.length;
  }

  /** Returns why a failed run must not simply go on, or undefined if it may. */
  whyNotResumable(): string | undefined {
    if (this.failedUndos.length > 0) return undefined;
    const undone = this.undoneBefore(undefined).at(-1);
    if (undone !== undefined) return `its step "${undone.label}" was undone`;
    if (this.halt?.reason !== "failed") return "it has passed its deadline";
    const givenUp = this.#givenUp(undefined);
    const child = this.calls.find(
      (call) => call.id && call.isClosed && !hasFailed(call) && !givenUp.has(call.number),
    );
    if (child !== undefined) return `its child "${child.label}" was cancelled`;
    // A new child would take its place, and nothing would name that work any more.
    const replaced = this.#lastFailures().find(
      ({ id, outcome, number }) => id && outcome?.failure?.reason !== "failed" && this.#remains.has(number),
    );
    if (replaced !== undefined) return `its child "${replaced.label}" has left work that was not undone`;
    if (this.#lastFailures().length > 0) return undefined;
    const failed = this.script.findLastIndex(({ type, call }) => type === "end" && hasFailed(call));
    const next = failed < 0 ? undefined : this.script.slice(failed).find(({ type }) => type === "call");
    return next && `it started "${next.call.label}" after "${this.script[failed]?.call.label}" had failed`;
  }

  /**
   * True if a closed step may get another attempt: to find out whether it needs its undo, or after a redrive.
   */
  mayRunAgain(call: Call, hasReturned: boolean): boolean {
    const mayBeRedriven = this.halt
      ? this.halt.reason === "failed"
      : !hasReturned && this.#lastFailures().length > 0;
    return this.unsure.has(call) || mayBeRedriven;
  }

  /** Returns the calls that have failed since the function's last call. */
  #lastFailures(): Call[] {
    const last = this.script.findLastIndex(({ type }) => type === "call");
    return this.script.slice(last + 1).flatMap(({ call }) => (hasFailed(call) ? call : []));
  }

  #apply(given: JournalEntry): void {
    // `dropValue` must not change the caller's entry.
    const entry = given.type === "end" && given.value !== undefined ? { ...given } : given;
    if (entry.type === "rewind") return this.#rewind(entry.from, entry.at);
    if (entry.type === "log") {
      this.logLength += entry.text.length + LOG_OVERHEAD;
      return;
    }
    if (entry.type === "body") {
      this.parsed = entry;
      return;
    }
    if (entry.type === "retry") return void this.retries.push(entry);
    this.entries.push(entry);
    const call = ("call" in entry ? this.calls[entry.call] : undefined) as Call;
    switch (entry.type) {
      case "begin":
        return this.#begin(entry);
      case "change":
        return void this.changes.add(entry.name);
      case "call":
        return this.#addCall(entry);
      case "start":
        return this.#start(call, entry);
      case "stop":
        return this.#stop(call, entry);
      case "end":
        return this.#end(call, entry);
      case "late":
        if (this.stopping.delete(call) && entry.left === "failed-undo") this.failedUndos.push(call);
        return this.#account(call, entry);
      case "close":
        return this.#close(call, entry);
      case "control":
        return this.#control(entry);
      case "return":
        this.hasReturned = true;
        this.#skippedFrom = entry.skippedFrom ?? Infinity;
        return;
      case "halt":
        this.halt = entry;
        this.retries = [];
        return;
      case "finish":
        this.isFinished = true;
    }
  }

  #begin(entry: EntryOf<"begin">): void {
    this.seed = entry.seed;
    this.body = entry.seed === undefined ? entry.body : entry.nextBody;
    this.starters = entry.starters ?? [];
    this.inherited = entry.notUndone ?? [];
    this.since = entry.at;
    this.beganAt = Math.max(entry.at, entry.lastOutcomeAt ?? 0);
    for (const name of entry.received ?? []) this.received.add(name);
  }

  #start(call: Call, entry: EntryOf<"start">): void {
    call.isStarted = true;
    call.id = entry.id;
    call.startVersion = entry.version;
    if (entry.id !== undefined) this.childSeeds.add(withoutMarks(entry.id));
    else if (call.hasUndo) this.unsure.add(call);
  }

  #stop(call: Call, entry: EntryOf<"stop">): void {
    call.isStarted = false;
    call.isCut ||= entry.isCut === true;
    if (entry.error !== undefined) {
      this.#doubt(call, call.hasUndo && (entry.isUnanswered ? "no-answer" : "threw"));
      call.failures += 1;
      call.failingSince ??= entry.at;
    }
    call.lastError = entry.error ?? call.lastError;
    call.dueAt = entry.until;
    if (!call.isCut) this.unsure.delete(call);
  }

  #end(call: Call, entry: EntryOf<"end">): void {
    call.isStarted = false;
    call.isCut = false;
    call.outcome = entry;
    if (entry.message !== undefined) this.received.add(entry.message);
    this.unsure.delete(call);
    this.#account(call, entry);
    if (call.kind === "undo") this.open.delete(call);
    else if (!entry.isHeld && this.open.delete(call)) this.#addLine("end", call);
  }

  #close(call: Call, entry: EntryOf<"close">): void {
    call.isClosed = true;
    call.closedAt = entry.at;
    // A journal without a seed does not say when a call has lost.
    call.lostAt = entry.lostAt ?? (this.seed || this.halt ? undefined : this.script.length);
    if (call.lostAt !== undefined) this.losers.add(call);
    if (entry.isAwaited) this.stopping.add(call);
    if (entry.isAwaited) call.dueAt = entry.at + FIRST_PROBE_MS;
    this.open.delete(call);
  }

  #control(entry: EntryOf<"control">): void {
    this.controls.add(entry.id);
    if (entry.action !== "now") this.isPaused = entry.action === "pause";
    else for (const one of this.open) if (!isListening(one)) one.dueAt &&= entry.at;
    if (entry.action === "now") this.retries = this.retries.map((one) => ({ ...one, until: entry.at }));
  }

  /** Notes what an outcome says about a call's work. */
  #account(call: Call, outcome: CallOutcome): void {
    const { number, kind, of, hasUndo, id } = call;
    const { error, failure, left, isUnanswered } = outcome;
    const isLost = isValueLost(outcome);
    if (of !== undefined) {
      if (error) this.failedUndos.push(call);
      this.#remains.set(of, error ? "undo-failed" : "undone");
    } else if ((kind !== "step" && id === undefined) || this.#remains.get(number) === "undone") return;
    else if (isLost || !(error || failure)) {
      call.success = outcome;
      this.undoable.add(call);
      if (hasUndo) this.#remains.set(number, isLost ? "value-lost" : "crashed");
      else if (left === "undos") this.#remains.set(number, "no-undo");
      else this.#remains.delete(number);
    } else if (left === "undos" || left === "failed-undo") this.#doubt(call, "in-child");
    else if (left !== undefined) this.#doubt(call, hasUndo && left === "work" && "unfinished");
    else if (failure?.reason !== "timeout")
      this.#doubt(call, hasUndo && (failure || isUnanswered ? "no-answer" : "threw"));
  }

  #doubt({ number, success }: Call, reason: NotUndone["reason"] | false | undefined): void {
    if (success !== undefined || this.#remains.get(number) === "undone") return;
    if (reason) this.#remains.set(number, reason);
    else this.#remains.delete(number);
  }

  #addLine(type: ScriptLine["type"], call: Call): void {
    this.script.push({ type, call });
    this.retries.length = 0;
  }

  #addCall(entry: CallEntry): void {
    const name = entry.of === undefined ? entry.name : `undo ${entry.name}`;
    const count =
      entry.of === undefined ? (this.#counts.get(name) ?? 0) + 1 : (this.calls[entry.of] as Call).count;
    if (entry.of === undefined) this.#counts.set(name, count);
    const call: Call = {
      ...entry,
      number: this.calls.length,
      label: count === 1 ? name : `${name} #${count}`,
      count,
      code: entry.code ?? this.calls.at(-1)?.code,
      isStarted: false,
      isCut: false,
      isClosed: false,
      failures: 0,
      dueAt: entry.until,
    };
    if (call.kind === "sleep" || isListening(call)) this.#waits += 1;
    this.calls.push(call);
    this.open.add(call);
    if (entry.of === undefined) this.#addLine("call", call);
    else this.undoable.delete(this.calls[entry.of] as Call);
  }

  #rewind(from: number | undefined, at: number): void {
    const kept = from === undefined ? this.#reopened(at) : this.#before(from);
    const inherited = from === undefined ? this.inherited : this.leftByRestart(from);
    this.#hadWorkWithoutUndo = this.hasWorkWithoutUndo;
    Object.assign(this, {
      entries: [],
      calls: [],
      script: [],
      failedUndos: [],
      retries: [],
      losers: new Set(),
      stopping: new Set(),
      halt: undefined,
      hasReturned: false,
      isFinished: false,
    });
    Object.assign(this, { open: new Set(), undoable: new Set(), unsure: new Set(), changes: new Set() });
    this.#counts = new Map();
    this.#skippedFrom = Infinity;
    for (const number of this.#remains.keys()) if (number >= (from ?? Infinity)) this.#remains.delete(number);
    for (const entry of kept) this.#apply(entry);
    this.inherited = inherited;
    this.since = at;
    this.isPaused = false;
    if (from !== undefined) this.round += 1;
  }

  /** Returns the entries without the last failures, and without the run's end. */
  #reopened(at: number): JournalEntry[] {
    if (this.failedUndos.length > 0) return this.#withoutFailedUndos();
    const givenUp = this.#givenUp(undefined);
    const failed = new Set(this.#lastFailures().map(({ number }) => number));
    const place = this.entries.findIndex(
      (entry) => entry.type === "halt" || (entry.type === "end" && !entry.isHeld && failed.has(entry.call)),
    );
    for (const entry of this.entries.slice(place))
      if (entry.type === "end" && hasFailed({ outcome: entry }) && !givenUp.has(entry.call))
        failed.add(entry.call);
    let number = -1;
    return this.#cutAt(place, undefined).flatMap((entry): JournalEntry[] => {
      if (entry.type === "call" && failed.has(++number) && entry.until !== undefined)
        return [{ ...entry, at, until: entry.until + at - entry.at }];
      if (!("call" in entry && failed.has(entry.call))) return [entry];
      // A child that has failed keeps its id, so that it is redriven too. Any other is replaced.
      return "id" in entry && this.calls[entry.call]?.outcome?.failure?.reason === "failed" ? [entry] : [];
    });
  }

  #withoutFailedUndos(): JournalEntry[] {
    const failed = new Map(this.failedUndos.map(({ number, kind }) => [number, kind]));
    return this.entries.filter((entry) => {
      const kind = "call" in entry && failed.get(entry.call);
      return kind ? kind === "child" && entry.type !== "late" : entry.type !== "finish";
    });
  }

  /** Returns the entries before this call. Earlier calls that had not succeeded begin again. */
  #before(from: number): JournalEntry[] {
    const place = this.entries.filter(({ type }) => type === "call")[from] as JournalEntry;
    const cut = this.#cutAt(this.entries.indexOf(place), this.calls[from]);
    const ended = new Set(
      cut.flatMap((entry) => (entry.type === "end" || entry.type === "close" ? entry.call : [])),
    );
    return cut.filter((entry) => !("call" in entry) || ended.has(entry.call));
  }

  /** Returns the entries before a place. Calls before `from` keep later values, so they do not run again. */
  #cutAt(place: number, from: Call | undefined): JournalEntry[] {
    const [calls, line, givenUp] = [
      from?.number ?? this.calls.length,
      this.#lineOf(from),
      this.#givenUp(from),
    ];
    const later = this.entries.slice(place).flatMap((entry): JournalEntry[] => {
      if (entry.type === "call") return calls === this.calls.length ? [entry] : [];
      if (!("call" in entry) || entry.call >= calls) return [];
      if (givenUp.has(entry.call)) return [asLostAt(entry, line)];
      if (entry.type !== "end") return entry.type === "close" ? [] : [entry];
      return hasFailed({ outcome: entry })
        ? []
        : [{ ...entry, isHeld: true, wasGiven: !entry.isHeld || entry.wasGiven }];
    });
    return [...this.entries.slice(0, place), ...later];
  }
}

export function hasFailed({ outcome }: Pick<Call, "outcome">): boolean {
  return outcome?.error !== undefined || outcome?.failure !== undefined;
}

/** True if a call has succeeded, but the journal lacks its value. */
export function isValueLost(outcome: CallOutcome | undefined): boolean {
  return outcome?.isValueLost === true || outcome?.failure?.reason === "lost";
}

/** Returns the entry of a call as if the function had given it up by this line of the script. */
function asLostAt(entry: JournalEntry, line: number): JournalEntry {
  if (entry.type === "end") return { ...entry, isHeld: true };
  return entry.type === "close" && (entry.lostAt ?? 0) > line ? { ...entry, lostAt: line } : entry;
}

/** True for a call that runs a function. */
export function isStep({ kind }: Call): boolean {
  return kind === "step" || kind === "undo";
}

/** True for a call that a signal ends. */
export function isListening({ kind }: Call): boolean {
  return kind === "signal" || kind === "message" || kind === "child";
}
