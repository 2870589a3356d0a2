/**
 * The waits of a job that have not ended: which of them are over now, and what its verdict says about the
 * others.
 *
 * @module
 */
import type { FollowUp, JobMessage, JobRef, Signal, Wait } from "../../../broker.ts";
import type { SavedWork } from "../../../job/running/saved_work.ts";
import type { SavedChild, SavedWait, Suspension } from "../../../job/saved_waits.ts";
import { isResult, readAnswer } from "../../../job/waits/answers.ts";
import { signalValue } from "../../../job/waits/signal.ts";
import { storedId } from "../../../names.ts";
import type { WaitEnd } from "../steps/call.ts";

/** A parent asks this often whether its children still exist, in milliseconds. */
const CHECK_CHILDREN_MS = 86_400_000;
/** The delay of a job whose waits have no end, in milliseconds. It then waits again. */
const ENDLESS_MS = 365 * 86_400_000;
/** Begins the name of the signal with which a job wakes itself. Its value is a number of milliseconds. */
const LATE = "~late~";

export class OpenWaits {
  readonly #work: SavedWork;
  #signals: readonly Signal[] = [];
  /** The places in `#signals`, by name. */
  #places: ReadonlyMap<string, readonly number[]> = new Map();
  /** The number of waits that the handler no longer calls. */
  readonly skipped: number;
  readonly #waits: Map<string, SavedWait>;
  /** Children that start only with a verdict, and the waits that are saved then. */
  readonly #starting = new Map<string, { readonly wait: SavedWait; readonly job: FollowUp | undefined }>();
  readonly #checksChildren: boolean = false;

  constructor(work: SavedWork, signals: readonly Signal[] = []) {
    const { waits = {}, suspension } = work.waiting;
    this.#work = work;
    this.#waits = new Map(Object.entries(waits));
    this.skipped = Object.values(waits).filter(({ wasSkipped }) => wasSkipped).length;
    if (suspension === undefined) {
      this.learn(signals, -Infinity);
      return;
    }
    // Without a signal, the broker's clock or `runNow` has ended the delay.
    const names = new Set(this.#namesOf(suspension));
    const reached = signals.slice(suspension.seen).some(([name]) => names.has(name))
      ? suspension.at
      : suspension.until;
    this.#checksChildren = reached - suspension.at >= CHECK_CHILDREN_MS;
    this.learn(signals, reached);
  }

  /** Takes all signals that the job had at a time. The timeouts up to that time are due. */
  learn(signals: readonly Signal[], reached: number): void {
    this.#signals = signals;
    this.#places = Map.groupBy(signals.keys(), (place) => (signals[place] as Signal)[0]);
    for (const [key, wait] of this.#waits)
      if ((wait.until ?? Infinity) <= reached) this.#waits.set(key, { ...wait, isDue: true });
  }

  get all(): ReadonlyMap<string, SavedWait> {
    return this.#waits;
  }

  set(key: string, wait: SavedWait): void {
    this.#waits.set(key, wait);
  }

  delete(key: string): void {
    this.#waits.delete(key);
  }

  /** Plans a child. Without a job, it is a dead letter that is to run again. */
  start(key: string, wait: SavedWait, child: SavedChild, job?: FollowUp): void {
    const after = job === undefined ? this.#signals.length : undefined;
    this.#starting.set(key, { wait: { ...wait, child: { ...child, after, restarts: undefined } }, job });
  }

  /** The children that no verdict has enqueued. */
  get newChildren(): FollowUp[] {
    return [...this.#starting.values()].flatMap(({ job }) => job ?? []);
  }

  /** Returns a child's answers since its last start. */
  answersOf(child: SavedChild): string[] {
    return this.#placesOf(child).map((place) => (this.#signals[place] as Signal)[1]);
  }

  #placesOf({ id, after = 0 }: SavedChild): number[] {
    return (this.#places.get(id) ?? []).filter((place) => place >= after);
  }

  /** Returns when a wait ends without the broker. A timeout needs it, because a signal may have come. */
  timerOf(key: string): number {
    const wait = this.#waits.get(key);
    return wait?.kind === "sleep" || wait?.kind === "retry" ? (wait.until as number) : Infinity;
  }

  /** True if the earliest timer of these waits is the backoff of a step. */
  isRetryNext(keys: readonly string[]): boolean {
    const first = keys.reduce((at, key) => Math.min(at, this.timerOf(key)), Infinity);
    return keys.some((key) => this.#waits.get(key)?.kind === "retry" && this.timerOf(key) === first);
  }

  /** Returns when a wait for a signal, or for a child that has started, times out. */
  timeoutOf(key: string): number {
    const isTimeout = !this.#starting.has(key) && this.timerOf(key) === Infinity;
    return (isTimeout ? this.#waits.get(key)?.until : undefined) ?? Infinity;
  }

  /** True if a wait has a timeout, or is the backoff of a step. */
  hasDeadline(key: string): boolean {
    const wait = this.#starting.get(key)?.wait ?? this.#waits.get(key);
    return wait?.until !== undefined && wait.kind !== "sleep";
  }

  /** Returns how a wait ends, if it is over. Signals rank by arrival, and before all times. */
  endOf(key: string, now: number): (WaitEnd & { readonly rank: number }) | undefined {
    if (this.#starting.has(key)) return undefined;
    const { kind, name, child, isDue, until = 0 } = this.#waits.get(key) as SavedWait;
    const places = child ? this.#placesOf(child) : kind === "signal" ? this.#places.get(storedId(name)) : [];
    // A child that failed may have been redriven since.
    const rank = places?.find((place) => isResult((this.#signals[place] as Signal)[1])) ?? places?.[0];
    if (rank !== undefined) {
      const signal = this.#signals[rank] as Signal;
      return child ? { rank, child, ...readAnswer(signal[1]) } : { rank, value: signalValue(signal) };
    }
    if (!isDue && this.timerOf(key) > now) return undefined;
    const failure = child && ({ reason: "timeout", at: until } as const);
    return { rank: this.#signals.length + Math.max(0, until), hasTimedOut: kind !== "sleep", child, failure };
  }

  /** The signal that wakes the job if this run was suspended too early. */
  get lateSignal(): string {
    return LATE + this.#signals.length;
  }

  /** For how long earlier runs went on after they were suspended, in milliseconds. */
  get lateness(): number[] {
    return this.#signals.filter(([name]) => name.startsWith(LATE)).map(([, ms]) => Number(ms) || 0);
  }

  #namesOf({ keys, seen }: Suspension): string[] {
    const names = keys
      .flatMap((key) => this.#waits.get(key) ?? [])
      .flatMap(({ kind, name, child }) => child?.id ?? (kind === "signal" ? storedId(name) : []));
    return [...new Set(names), LATE + seen];
  }

  /** Forgets the waits that are saved as steps. Returns the messages for children that have timed out. */
  closeEnded(): JobMessage[] {
    const messages: JobMessage[] = [];
    for (const [key, { child }] of this.#waits) {
      if (!this.#work.hasResult(key)) continue;
      this.#waits.delete(key);
      if (child && this.#work.records.get(key)?.failure?.reason === "timeout")
        messages.push({ ...refOf(child), kind: "cancel" });
    }
    return messages;
  }

  /** Call when the job becomes a dead letter. After a redrive, its children and steps get another chance. */
  restartAll(): void {
    for (const [key, wait] of this.#waits) {
      if (wait.kind === "retry") this.#waits.delete(key);
      else if (wait.child) this.#waits.set(key, { ...wait, child: { ...wait.child, restarts: true } });
    }
  }

  /** Saves the waits. Returns the parts of the verdict that waits for those with these keys. */
  suspend(keys: readonly string[], at: number): { delayMs: number; wait: Wait; messages: JobMessage[] } {
    const messages: JobMessage[] = [];
    for (const [key, { child }] of this.#checksChildren ? this.#waits : [])
      if (child && !this.#starting.has(key) && keys.includes(key))
        messages.push({ ...refOf(child), kind: "check" });
    for (const [key, { wait, job }] of this.#starting) {
      this.#waits.set(key, wait);
      if (job === undefined) messages.push({ ...refOf(wait.child as SavedChild), kind: "revive" });
    }
    const ends = keys
      .flatMap((key) => this.#waits.get(key) ?? [])
      .map(({ until = Infinity, child }) => Math.min(until, child ? at + CHECK_CHILDREN_MS : Infinity));
    const first = Math.min(...ends);
    const until = first === Infinity ? at + ENDLESS_MS : Math.max(at, first);
    const suspension = { keys, seen: this.#signals.length, at, until };
    this.save(suspension);
    const children = [...this.#waits.values()].flatMap(({ child }) => (child ? refOf(child) : []));
    return {
      delayMs: until - at,
      wait: { names: this.#namesOf(suspension), seen: suspension.seen, children },
      messages,
    };
  }

  save(suspension?: Suspension): void {
    this.#work.setWaiting({ waits: Object.fromEntries(this.#waits), suspension });
  }
}

function refOf({ queue, id }: SavedChild): JobRef {
  return { queue, id };
}
