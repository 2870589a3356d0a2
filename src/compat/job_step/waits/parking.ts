/**
 * Holds the calls that wait, and decides when the handler can do nothing more, so that its run ends.
 *
 * Work outside of steps is invisible, except for requests in a drain. So where the handler may be busy with
 * some, the run ends only after a while.
 *
 * @module
 */
import type { Signal } from "../../../broker.ts";
import type { CallPromise } from "../../../job/running/call_promise.ts";
import type { CancelTimer, Platform } from "../../../platform.ts";
import { LONGEST_TIMER_MS } from "../../../util/validate.ts";
import type { WaitEnd } from "../steps/call.ts";
import type { Steps } from "../steps/steps.ts";
import type { OpenWaits } from "./open_waits.ts";

/** How long a handler may be silent after a result while older waits are open, in milliseconds. */
const SILENCE_MS = 1_000;
/** How long requests outside of steps can keep a job from waiting, in milliseconds. */
const FETCHING_MS = 60_000;
const FETCHING_POLL_MS = 100;
/** The pause after the broker could not be asked for signals, in milliseconds. */
const ASK_AGAIN_MS = 5_000;
/** The share of its remaining time that a run may spend on either. */
const MAX_SHARE = 0.8;

interface ParkingDeps {
  readonly platform: Platform;
  readonly steps: Steps;
  readonly open: OpenWaits;
  /** See `Job.deadline`. */
  readonly deadline: number;
  /** True if the handler is known to have a request in flight. */
  readonly isFetching: () => boolean;
  readonly readSignals: () => Promise<readonly Signal[]>;
  /** Ends the run, to wait for the calls with these keys. */
  readonly suspend: (keys: readonly string[]) => void;
  /** Ends the run, because the job must not go on. */
  readonly interrupt: (error: Error) => void;
}

interface Parked {
  readonly promise: CallPromise<unknown>;
  readonly resume: (end: WaitEnd | undefined) => void;
}

export class Parking {
  /** True if the run ended only because the handler was silent. */
  wasUnsure = false;
  readonly #deps: ParkingDeps;
  readonly #parked = new Map<string, Parked>();
  /** The call that returned last, unless the handler has awaited a wait since. */
  #returned: CallPromise<unknown> | undefined;
  #cancelTimer: CancelTimer | undefined;
  #isClosed = false;
  /** Set once a request has kept the job from waiting: the time from which requests no longer do so. */
  #fetchingUntil: number | undefined;
  /** The time from which the broker may be asked for signals. */
  #mayAskAt = 0;

  constructor(deps: ParkingDeps) {
    this.#deps = deps;
    deps.steps.listen({ quiet: () => this.#decide(), closed: () => this.#close() });
  }

  /** Resolves when the wait is over, or to undefined when the run is. */
  park(key: string, promise: CallPromise<unknown>): Promise<WaitEnd | undefined> {
    if (this.#isClosed) return Promise.resolve(undefined);
    this.#deps.steps.prolongRound();
    return new Promise((resume) => this.#parked.set(key, { promise, resume }));
  }

  /** Call when the handler awaits a call that may be parked. */
  readonly awaited = (): void => {
    this.#returned = undefined;
    this.#deps.steps.prolongRound();
  };

  /** Call when any step or wait returns or throws. */
  returned(promise: CallPromise<unknown>): void {
    this.#returned = promise;
    this.#deps.steps.prolongRound();
  }

  /** The keys of the calls that nothing has ever awaited. */
  get forgotten(): string[] {
    return [...this.#parked].filter(([, { promise }]) => !promise.isAwaited).map(([key]) => key);
  }

  #decide(wasSilent = false): void {
    const { platform, steps, open, suspend, interrupt } = this.#deps;
    this.#cancelTimer?.();
    if (this.#isClosed || this.#parked.size === 0) return;
    const needed = [...this.#parked].filter(([, { promise }]) => promise.isNeeded);
    if (steps.interruption) return needed.length > 0 ? interrupt(steps.interruption) : undefined;
    const now = platform.wallNow();
    if (this.#resumeEnded(now)) return;
    const isBlocked =
      steps.openCalls === this.#parked.size && needed.some(([, { promise }]) => promise.isBlocking);
    const isFetching = isBlocked && this.#staysForRequest(now);
    const isIdle = isBlocked && !isFetching;
    const silenceMs = isIdle ? this.#silenceMs(needed, now) : Infinity;
    if (isIdle && (wasSilent || silenceMs <= 0)) {
      this.wasUnsure = wasSilent;
      // Timeouts and retries are due even if the handler awaits them only later.
      const timed = this.forgotten.filter((key) => open.hasDeadline(key));
      return suspend([...needed.map(([key]) => key), ...timed]);
    }
    const timers = [...this.#parked.keys()].map((key) => open.timerOf(key) - now);
    const askAt = Math.max(this.#mayAskAt, Math.min(...needed.map(([key]) => open.timeoutOf(key))));
    if (askAt <= now) void this.#askForSignals(now);
    else timers.push(askAt - now);
    const ms = Math.min(isFetching ? FETCHING_POLL_MS : silenceMs, ...timers);
    if (ms <= LONGEST_TIMER_MS)
      this.#cancelTimer = platform.setTimer(ms, () => this.#decide(ms === silenceMs));
  }

  /** A timeout has come while the handler is busy. Only the broker knows whether the signal came first. */
  async #askForSignals(now: number): Promise<void> {
    const { open, readSignals } = this.#deps;
    this.#mayAskAt = Infinity;
    const signals = await readSignals().catch(() => undefined);
    if (this.#isClosed) return;
    if (signals !== undefined) open.learn(signals, now);
    this.#mayAskAt = signals === undefined ? now + ASK_AGAIN_MS : now;
    this.#decide();
  }

  #staysForRequest(now: number): boolean {
    const { isFetching, deadline } = this.#deps;
    if (!isFetching()) return false;
    this.#fetchingUntil ??= now + Math.min(FETCHING_MS, (deadline - now) * MAX_SHARE);
    return now < this.#fetchingUntil;
  }

  /** Returns true if any wait was over. */
  #resumeEnded(now: number): boolean {
    const ended = [...this.#parked].flatMap(([key, { resume }]) => {
      const end = this.#deps.open.endOf(key, now);
      return end === undefined ? [] : { key, resume, end };
    });
    for (const { key, resume, end } of ended.sort((a, b) => a.end.rank - b.end.rank)) {
      this.#parked.delete(key);
      resume(end);
    }
    if (ended.length > 0) this.#deps.steps.prolongRound();
    return ended.length > 0;
  }

  #silenceMs(needed: readonly (readonly [string, Parked])[], now: number): number {
    const { open, deadline } = this.#deps;
    const last = this.#returned;
    const isCertain = last === undefined || needed.some(([, { promise }]) => last.isJoinedWith(promise));
    const latenessMs = Math.max(0, ...open.lateness);
    if (isCertain && latenessMs === 0 && this.#fetchingUntil === undefined) return 0;
    return Math.min(SILENCE_MS + 2 * latenessMs, (deadline - now) * MAX_SHARE);
  }

  #close(): void {
    this.#isClosed = true;
    this.#cancelTimer?.();
    for (const { resume } of this.#parked.values()) resume(undefined);
  }
}
