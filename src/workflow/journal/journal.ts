/**
 * A run's journal, and the state that its entries add up to. Pure.
 *
 * @module
 */
import type { CallEntry, CallOutcome, Entry, Halt } from "../../job/saved_run.ts";

/** A call with all that the journal says about it. */
export interface Call extends CallEntry {
  readonly number: number;
  /** The name with its count, such as `send #2` for the second call named `send`. */
  readonly label: string;
  /** The id of its child, once that is enqueued. */
  id?: string | undefined;
  /** True from an attempt's `start` until its `stop` or `end`. */
  isStarted: boolean;
  /** True if a crash, a timeout or an interruption has ended one of its attempts, and it has no outcome yet. */
  isCut: boolean;
  isClosed: boolean;
  closedAt?: number | undefined;
  failures: number;
  lastError?: string | undefined;
  /** When its sleep, timeout or backoff ends. */
  dueAt?: number | undefined;
  outcome?: (CallOutcome & { readonly at: number }) | undefined;
}

/** One thing that the function has done or received. */
export interface ScriptLine {
  readonly type: "call" | "end";
  readonly call: Call;
}

/** The characters that a stored log line adds to its text. */
const LOG_OVERHEAD = 60;

export class Journal {
  /** The entries that count. A `rewind` removes some. */
  entries: Entry[] = [];
  calls: Call[] = [];
  /** The lines that a replay must repeat. */
  script: ScriptLine[] = [];
  /** The calls that are not closed, and whose outcome the function does not have. */
  open = new Set<Call>();
  /** The steps that have succeeded and are not undone, in the order of their ends. */
  undoable = new Set<Call>();
  /** The steps with an undo that have an attempt in flight or had one cut off. Their work may be done. */
  unsure = new Set<Call>();
  /** The undos that have used up their attempts. */
  failedUndos: Call[] = [];
  changes = new Set<string>();
  halt: Halt | undefined;
  isFinished = false;
  isPaused = false;
  /** The ids of the controls that were carried out. */
  readonly controls = new Set<string>();
  /** The names of the signals whose messages it has received, oldest first. A `rewind` removes none. */
  readonly received = new Set<string>();
  body: string | undefined;
  /** When the run began, or was last restarted. */
  since = 0;
  round = 0;
  /** The characters that its log lines take. */
  logLength = 0;
  #counts = new Map<string, number>();
  readonly #onAdd: (entry: Entry) => void;

  /** @param onAdd receives each new entry, to store it. */
  constructor(entries: Iterable<Entry>, onAdd: (entry: Entry) => void = () => {}) {
    for (const entry of entries) this.#apply(entry);
    this.#onAdd = onAdd;
  }

  add(entry: Entry): void {
    this.#apply(entry);
    this.#onAdd(entry);
  }

  addCall(entry: Omit<CallEntry, "type" | "round">): Call {
    this.add({ type: "call", ...entry, round: this.round || undefined });
    return this.calls.at(-1) as Call;
  }

  /** Returns why a failed run must not simply go on, or undefined if it may. */
  whyNotResumable(): string | undefined {
    if (this.failedUndos.length > 0) return undefined;
    const undo = this.calls.find(({ kind }) => kind === "undo");
    if (undo !== undefined) return `its step "${this.calls[undo.of as number]?.label}" was undone`;
    if (this.halt?.reason !== "failed") return "it has passed its deadline";
    const child = this.#closedByHalt().find(({ id }) => id !== undefined);
    if (child !== undefined) return `its child "${child.label}" was cancelled`;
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

  #closedByHalt(): Call[] {
    const halted = this.entries.slice(this.entries.findIndex(({ type }) => type === "halt"));
    return halted.flatMap((entry) => (entry.type === "close" ? (this.calls[entry.call] as Call) : []));
  }

  /** Returns the calls that have failed since the function's last call. */
  #lastFailures(): Call[] {
    const last = this.script.findLastIndex(({ type }) => type === "call");
    return this.script.slice(last + 1).flatMap(({ call }) => (hasFailed(call) ? call : []));
  }

  #apply(entry: Entry): void {
    if (entry.type === "rewind") return this.#rewind(entry.from, entry.at);
    if (entry.type === "log") {
      this.logLength += entry.text.length + LOG_OVERHEAD;
      return;
    }
    this.entries.push(entry);
    const call = ("call" in entry ? this.calls[entry.call] : undefined) as Call;
    switch (entry.type) {
      case "begin":
        this.body = entry.body;
        this.since = entry.at;
        for (const name of entry.received ?? []) this.received.add(name);
        return;
      case "change":
        return void this.changes.add(entry.name);
      case "call":
        return this.#addCall(entry);
      case "start":
        call.isStarted = true;
        call.id = entry.id;
        if (call.hasUndo) this.unsure.add(call);
        return;
      case "stop":
        call.isStarted = false;
        call.isCut ||= entry.isCut === true;
        call.failures += entry.error === undefined ? 0 : 1;
        call.lastError = entry.error ?? call.lastError;
        call.dueAt = entry.until;
        if (!call.isCut) this.unsure.delete(call);
        return;
      case "end":
        call.isStarted = false;
        call.isCut = false;
        call.outcome = entry;
        if (entry.message !== undefined) this.received.add(entry.message);
        this.unsure.delete(call);
        if (call.kind === "step" && !hasFailed(call)) this.undoable.add(call);
        if (call.kind === "undo" && hasFailed(call)) this.failedUndos.push(call);
        if (call.kind === "undo") this.open.delete(call);
        else if (!entry.isHeld && this.open.delete(call)) this.script.push({ type: "end", call });
        return;
      case "close":
        call.isClosed = true;
        call.closedAt = entry.at;
        return void this.open.delete(call);
      case "control":
        this.controls.add(entry.id);
        if (entry.action !== "now") this.isPaused = entry.action === "pause";
        else for (const one of this.open) if (!isListening(one)) one.dueAt &&= entry.at;
        return;
      case "halt":
        this.halt = entry;
        return;
      case "finish":
        this.isFinished = true;
    }
  }

  #addCall(entry: CallEntry): void {
    const name = entry.kind === "undo" ? `undo ${entry.name}` : entry.name;
    const count = (this.#counts.get(name) ?? 0) + 1;
    this.#counts.set(name, count);
    const call: Call = {
      ...entry,
      number: this.calls.length,
      label: count === 1 ? name : `${name} #${count}`,
      isStarted: false,
      isCut: false,
      isClosed: false,
      failures: 0,
      dueAt: entry.until,
    };
    this.calls.push(call);
    this.open.add(call);
    if (entry.of === undefined) this.script.push({ type: "call", call });
    else this.undoable.delete(this.calls[entry.of] as Call);
  }

  #rewind(from: number | undefined, at: number): void {
    const kept = from === undefined ? this.#reopened(at) : this.#before(from);
    Object.assign(this, {
      entries: [],
      calls: [],
      script: [],
      failedUndos: [],
      halt: undefined,
      isFinished: false,
    });
    Object.assign(this, { open: new Set(), undoable: new Set(), unsure: new Set(), changes: new Set() });
    this.#counts = new Map();
    for (const entry of kept) this.#apply(entry);
    this.since = at;
    this.isPaused = false;
    if (from !== undefined) this.round += 1;
  }

  /** Returns the entries without the last failures, and without the run's end. */
  #reopened(at: number): Entry[] {
    const undos = this.failedUndos;
    const failed = new Set((undos.length > 0 ? undos : this.#lastFailures()).map(({ number }) => number));
    const place = this.entries.findIndex((entry) =>
      undos.length > 0
        ? entry.type === "finish"
        : entry.type === "halt" || (entry.type === "end" && !entry.isHeld && failed.has(entry.call)),
    );
    for (const entry of this.entries.slice(place))
      if (entry.type === "end" && hasFailed({ outcome: entry })) failed.add(entry.call);
    const kept = this.#cutAt(place, this.calls.length);
    let number = -1;
    return kept.flatMap((entry): Entry[] => {
      if (entry.type === "call" && failed.has(++number) && entry.until !== undefined)
        return [{ ...entry, at, until: entry.until + at - entry.at }];
      if (!("call" in entry && failed.has(entry.call))) return [entry];
      // A child that has failed keeps its id, so that it is redriven too. Any other is replaced.
      return "id" in entry && this.calls[entry.call]?.outcome?.failure?.reason === "failed" ? [entry] : [];
    });
  }

  /** Returns the entries before this call. Earlier calls that had not succeeded begin again. */
  #before(from: number): Entry[] {
    const place = this.entries.filter(({ type }) => type === "call")[from] as Entry;
    const cut = this.#cutAt(this.entries.indexOf(place), from);
    const ended = new Set(cut.flatMap((entry) => (entry.type === "end" ? entry.call : [])));
    return cut.filter((entry) => !("call" in entry) || ended.has(entry.call) || entry.type === "close");
  }

  /** Returns the entries before a place. The first `calls` keep later values, so that they do not run again. */
  #cutAt(place: number, calls: number): Entry[] {
    const later = this.entries.slice(place).flatMap((entry): Entry[] => {
      if (!("call" in entry) || entry.call >= calls || entry.type === "close") return [];
      if (entry.type !== "end") return [entry];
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

/** True for a call that runs a function. */
export function isStep({ kind }: Call): boolean {
  return kind === "step" || kind === "undo";
}

/** True for a call that a signal ends. */
export function isListening({ kind }: Call): boolean {
  return kind === "signal" || kind === "message" || kind === "child";
}
