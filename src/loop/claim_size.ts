/**
 * How many jobs a queue's claims ask for: what was measured of its jobs and of the link.
 *
 * @module
 */
import type { ResolvedOptions } from "../define/options.ts";
import { AutoPrefetch, movingAverage } from "./prefetch.ts";

/** A queue's figures from an earlier drain. */
export interface Measured {
  /** The time that a job takes, in milliseconds. */
  readonly averageMs: number;
  /** The batch size per slot that claims had reached. */
  readonly prefetch: number;
}

/** The slowest of this many round trips counts: enough to see jitter, few enough to forget a hiccup. */
const RECENT_TRIPS = 8;

/** The claims of a drain. `WorkerClaimSize` adds the rules of a worker. */
export class ClaimSize {
  readonly #options: ResolvedOptions;
  readonly #clockStops: boolean;
  readonly #rule: AutoPrefetch;
  readonly #recentTrips: number[] = [];
  #ownAverageMs: number | undefined;
  #roundTripMs: number | undefined;
  #prefetch: number;
  #lastAsked = 1;
  #lastGot = 0;
  /** Where the clock stops during computation: the times of jobs that ended at `#unmeasuredAt`. */
  #unmeasured: number[] = [];
  #unmeasuredAt = 0;

  /** @param clockStops True if the platform's clock stands still while code computes. */
  constructor(options: ResolvedOptions, clockStops: boolean, measured?: Measured) {
    this.#options = options;
    this.#clockStops = clockStops;
    this.#rule = new AutoPrefetch(measured?.averageMs, measured?.prefetch, options.autoCeiling);
    this.#prefetch = this.#rule.current;
  }

  /** The moving average of the job time, in milliseconds, including what an earlier drain measured. */
  get averageMs(): number | undefined {
    return this.#rule.averageMs;
  }

  /** The same for jobs of this run alone. */
  get ownAverageMs(): number | undefined {
    return this.#ownAverageMs;
  }

  /** The moving average of a round trip, in milliseconds. */
  get roundTripMs(): number | undefined {
    return this.#roundTripMs;
  }

  /** The slowest of the last round trips, in milliseconds. */
  get slowestTripMs(): number | undefined {
    return this.#recentTrips.length === 0 ? undefined : Math.max(...this.#recentTrips);
  }

  /** The size of the last claim. With `prefetch: "auto"` it is counted per free slot. */
  get prefetch(): number {
    return this.#prefetch;
  }

  /**
   * True if the last claim brought as many jobs as it asked for. The next one will probably bring some too.
   */
  get lastFull(): boolean {
    return this.#lastGot >= this.#lastAsked;
  }

  /** Returns how many jobs to ask for with this many slots to fill. */
  wanted(slots: number): number {
    const { prefetch } = this.#options;
    this.#prefetch = prefetch === "auto" ? this.#rule.size() : prefetch;
    return prefetch === "auto" ? this.#prefetch * slots : Math.max(prefetch, slots);
  }

  /**
   * Records a claim's reply. The rule counts jobs per slot, so a short claim counts as what each slot got.
   */
  claimed(asked: number, got: number, slots: number): void {
    this.#lastAsked = asked;
    this.#lastGot = got;
    if (got >= asked) return this.#rule.claimed(1, 1);
    const size = Math.max(Math.ceil(got / slots), this.keptOf(this.#rule.current));
    this.#rule.claimed(size + 1, size);
  }

  /** Returns the batch size that outlasts a short claim. Jobs pile up until the next drain, so it is all. */
  protected keptOf(size: number): number {
    return size;
  }

  /** See `WorkerClaimSize`. A drain never claims ahead: it may end before it gets to those jobs. */
  aheadInMs?(waiting: number, running: number, runningForMs: number): number | undefined;

  /** Records how long a request took that the broker answered at once. */
  tookRoundTrip(ms: number): void {
    this.#roundTripMs = movingAverage(this.#roundTripMs, ms);
    this.#recentTrips.push(ms);
    if (this.#recentTrips.length > RECENT_TRIPS) this.#recentTrips.shift();
  }

  /** Records a job's time. */
  ran(ms: number, now: number): void {
    if (!this.#clockStops) return this.#add(ms);
    if (now !== this.#unmeasuredAt) this.clockMoved(this.#unmeasuredAt);
    this.#unmeasuredAt = now;
    this.#unmeasured.push(ms);
  }

  /**
   * True if jobs just ended whose time is unknown. On Cloudflare Workers the clock only advances on I/O, so
   * jobs that compute seem to take 0 ms. Call {@linkcode ClaimSize.clockMoved} after a turn of the event
   * loop.
   */
  get isUnmeasured(): boolean {
    return this.#unmeasured.length > 0;
  }

  /** Splits the time that the clock had hidden evenly among the jobs that ended meanwhile. */
  clockMoved(now: number): void {
    const jobs = this.#unmeasured;
    if (jobs.length === 0) return;
    this.#unmeasured = [];
    const hiddenMs = Math.max(0, now - this.#unmeasuredAt) / jobs.length;
    for (const ms of jobs) this.#add(ms + hiddenMs);
  }

  #add(ms: number): void {
    this.#rule.ran(ms);
    this.#ownAverageMs = movingAverage(this.#ownAverageMs, ms);
  }
}
