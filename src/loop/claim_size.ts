/**
 * Sizes a queue's claims: feeds the 250 ms rule (prefetch.ts) with times, and applies it to each slot.
 *
 * @module
 */
import { MAX_TICK_MS } from "./block_watch.ts";
import { AutoPrefetch, MAX_WAIT_FOR_SLOT_MS, movingAverage } from "./prefetch.ts";

/** A queue's figures from an earlier drain. */
export interface EarlierJobStats {
  /** The time that a job takes, in milliseconds. */
  readonly averageMs: number;
  /** The batch size per slot that claims had reached. */
  readonly prefetch: number;
}

/** The slowest of this many round trips counts: enough to see jitter, few enough to forget a hiccup. */
const ROUND_TRIP_SAMPLES = 8;
/** The jobs of about this many full claims count as recent. */
const PACE_WINDOW_CLAIMS = 16;
/** Less time of each slot says too little about the pace. */
const MIN_PACE_SAMPLE_MS = 100;
/** A round trip shorter than this share of a batch's work is not worth hiding. */
const CLAIM_AHEAD_SHARE = 1 / 50;
/** The most quick jobs that end in a row while the clock stands still. Any of them may have computed. */
const MAX_UNTIMED_JOBS = 8;

export interface ClaimOptions {
  /** The number of slots: how many handler calls run at a time. */
  readonly concurrency: number;
  /** A fixed size of claims, raised to the number of free slots, or `"auto"` for the 250 ms rule. */
  readonly prefetch: number | "auto";
  /** True if a fixed size counts for each slot, as a batch handler's default of one batch does. */
  readonly isPrefetchPerSlot: boolean;
  /** The most jobs per slot that the rule asks for. Undefined for its own ceiling. */
  readonly autoCeiling: number | undefined;
  /** True if a claim may be sent before a slot is free, to hide the round trip. */
  readonly claimAhead: boolean;
}

export class ClaimSize {
  readonly #options: ClaimOptions;
  readonly #hasFrozenClock: boolean;
  readonly #isDrain: boolean;
  readonly #autoPrefetch: AutoPrefetch;
  readonly #roundTripsMs: number[] = [];
  #ownAverageMs: number | undefined;
  /** The number and the time of recent jobs. They change more slowly than the rule's average. */
  #recentJobs = 0;
  #recentWorkMs = 0;
  #roundTripMs: number | undefined;
  /** True once jobs were released for lack of a slot. A drain is too short to find that out each time. */
  #assumesUnevenJobs: boolean;
  #prefetch: number;
  #lastClaimAsked = 1;
  #lastClaimGot = 0;
  /** Jobs per slot since the queue last ran dry, and in the two bursts before that. */
  #jobsInBurst = 0;
  #lastBurstSizes: readonly [number, number] = [0, 0];
  /** Where the clock stops during computation: the times of jobs that ended at `#clockStoppedAt`. */
  #untimedJobs: number[] = [];
  #clockStoppedAt = 0;
  /** The moving average of the time that the clock hid of a job, in milliseconds. */
  #computeMs: number | undefined;

  /** @param clockStops True if the platform's clock stands still while code computes. */
  constructor(options: ClaimOptions, clockStops: boolean, isDrain: boolean, measured?: EarlierJobStats) {
    this.#options = options;
    this.#hasFrozenClock = clockStops;
    this.#isDrain = isDrain;
    this.#assumesUnevenJobs = isDrain;
    this.#autoPrefetch = new AutoPrefetch(measured?.averageMs, measured?.prefetch, options.autoCeiling);
    this.#prefetch = this.#autoPrefetch.current;
  }

  /** The moving average of the job time, in milliseconds, including what an earlier drain measured. */
  get averageMs(): number | undefined {
    return this.#autoPrefetch.averageMs;
  }

  /** The same for the jobs of this worker or drain alone. */
  get ownAverageMs(): number | undefined {
    return this.#ownAverageMs;
  }

  /** The moving average of a round trip, in milliseconds. */
  get roundTripMs(): number | undefined {
    return this.#roundTripMs;
  }

  /** The slowest of the last round trips, in milliseconds. */
  get slowestTripMs(): number | undefined {
    return this.#roundTripsMs.length === 0 ? undefined : Math.max(...this.#roundTripsMs);
  }

  /** The size of the last claim. It is counted per free slot, unless the user gave a number as `prefetch`. */
  get prefetch(): number {
    return this.#prefetch;
  }

  /**
   * True if the last claim brought as many jobs as it asked for. The next one will probably bring some too.
   */
  get wasLastClaimFull(): boolean {
    return this.#lastClaimGot >= this.#lastClaimAsked;
  }

  /**
   * Returns how many jobs to ask for with this many slots to fill.
   *
   * @param room The most jobs that the broker would deliver. It must not split a batch.
   */
  jobsToClaim(slots: number, room: number = Number.POSITIVE_INFINITY): number {
    const { prefetch, isPrefetchPerSlot } = this.#options;
    this.#prefetch = prefetch === "auto" ? this.#autoPrefetch.size() : prefetch;
    if (prefetch === "auto") return this.#prefetch * slots;
    if (!isPrefetchPerSlot) return Math.max(prefetch, slots);
    return prefetch * Math.min(slots, Math.max(1, Math.floor(room / prefetch)));
  }

  /**
   * Returns how many slots a claim ahead is for. Whole batches are claimed only for the slots that are free
   * within two round trips, because many of them would otherwise be released.
   *
   * With calls of 400 ms and a round trip of 50 ms, those are the free slots and two of eight busy ones.
   */
  slotsAhead(running: number): number {
    const { concurrency, isPrefetchPerSlot } = this.#options;
    if (!isPrefetchPerSlot) return concurrency;
    const callMs = (this.#prefetch * this.#recentWorkMs) / Math.max(1, this.#recentJobs);
    const endingShare = Math.min(1, (2 * (this.#roundTripMs ?? 0)) / Math.max(1, callMs));
    return concurrency - running + Math.ceil(running * endingShare);
  }

  /**
   * Records a claim's reply. The rule counts jobs per slot, so a short claim counts as what each slot got.
   */
  noteClaim(asked: number, got: number, slots: number): void {
    this.#lastClaimAsked = asked;
    this.#lastClaimGot = got;
    const perSlot = Math.ceil(got / slots);
    this.#jobsInBurst += perSlot;
    // The rule only compares its two arguments: a claim is full, or it is short and sets the size.
    if (got >= asked) return this.#autoPrefetch.claimed(1, 1);
    if (this.#jobsInBurst > 0) this.#lastBurstSizes = [this.#lastBurstSizes[1], this.#jobsInBurst];
    this.#jobsInBurst = 0;
    // A drain keeps its size, because jobs pile up until the next one. A worker keeps no more than its share
    // of the last two bursts, which leaves the rest to other workers.
    const { current } = this.#autoPrefetch;
    const size = Math.max(perSlot, this.#isDrain ? current : Math.min(current, ...this.#lastBurstSizes));
    this.#autoPrefetch.claimed(size + 1, size);
  }

  /**
   * Returns in how many milliseconds to send the next claim although no slot is free, so that its reply
   * arrives when the jobs in hand end. Undefined for not before a slot is free.
   *
   * @param runningForMs How long the running jobs have been running, added up.
   */
  claimAheadInMs(waiting: number, running: number, runningForMs: number): number | undefined {
    const { claimAhead, concurrency } = this.#options;
    const { averageMs, roundTripMs } = this;
    if (!claimAhead || averageMs === undefined || !roundTripMs) return undefined;
    if (this.#wouldReleaseBatch(averageMs, runningForMs)) return undefined;
    // After a short claim the queue is probably empty. Claims for one job leave the rest to other workers.
    if (!this.wasLastClaimFull || this.#lastClaimAsked < 2) return undefined;
    // One batch ahead at most. Otherwise a job that hangs would let its worker take the whole queue.
    if (waiting >= this.#lastClaimAsked) return undefined;
    if (roundTripMs < (averageMs * this.#lastClaimAsked * CLAIM_AHEAD_SHARE) / concurrency) return undefined;
    const workMs = Math.max(0, (waiting + running) * averageMs - runningForMs) / concurrency;
    // Whole milliseconds, so that the estimate cannot shrink for ever without becoming 0.
    return Math.max(0, Math.ceil(workMs - roundTripMs * 1.25));
  }

  /**
   * True if a batch that is claimed ahead would wait too long for its slots. Slots of even jobs come free
   * together. Those of uneven jobs take about one job's time, which a few quick jobs hide in the average.
   */
  #wouldReleaseBatch(averageMs: number, runningForMs: number): boolean {
    const recentMs = (this.#recentWorkMs + runningForMs) / Math.max(1, this.#recentJobs);
    const areUneven = this.#assumesUnevenJobs || recentMs > 2 * averageMs;
    return areUneven && recentMs > MAX_WAIT_FOR_SLOT_MS;
  }

  /** Call when jobs are released for lack of a slot. */
  noteLackOfSlots(): void {
    this.#assumesUnevenJobs = true;
  }

  /**
   * Returns how many jobs so many slots finish in a second, or 0 before the first one has ended.
   *
   * @param runningForMs How long the running jobs have been running, added up. Quick jobs end first.
   * @param waitForClaims True if the slots are idle during each claim.
   */
  jobsPerSecond(slots: number, runningForMs: number, waitForClaims: boolean): number {
    const claimMs = waitForClaims ? Math.min(this.#roundTripMs ?? 0, ...this.#roundTripsMs) : 0;
    const workMs = this.#recentWorkMs + runningForMs + (claimMs * this.#recentJobs) / this.#prefetch;
    const slotMs = workMs / Math.min(slots, this.#options.concurrency);
    return (1_000 * this.#recentJobs) / Math.max(MIN_PACE_SAMPLE_MS, slotMs);
  }

  /** Records how long a request took that the broker answered at once. */
  noteRoundTrip(ms: number): void {
    this.#roundTripMs = movingAverage(this.#roundTripMs, ms);
    this.#roundTripsMs.push(ms);
    if (this.#roundTripsMs.length > ROUND_TRIP_SAMPLES) this.#roundTripsMs.shift();
  }

  /** Records a job's time. */
  noteJobTime(ms: number, now: number): void {
    if (!this.#hasFrozenClock) return this.#addJobTime(ms);
    // If the clock has moved, this job's time includes what it hid of the earlier ones.
    if (now !== this.#clockStoppedAt) this.noteClockAdvance(0);
    this.#clockStoppedAt = now;
    this.#untimedJobs.push(ms);
  }

  /**
   * True if jobs just ended whose time is unknown. On Cloudflare Workers the clock only advances on I/O, so
   * jobs that compute seem to take 0 ms. Call {@linkcode ClaimSize.noteClockAdvance} after a tick of the event
   * loop.
   */
  get hasUntimedJobs(): boolean {
    return this.#untimedJobs.length > 0;
  }

  /** True if the unmeasured jobs may have kept the event loop busy for too long to start another. */
  get mayBlockEventLoop(): boolean {
    const jobs = this.#untimedJobs.length;
    if (jobs === 0) return false;
    return jobs >= MAX_UNTIMED_JOBS || jobs * (this.#computeMs ?? MAX_TICK_MS) >= MAX_TICK_MS;
  }

  /** Splits the time that the clock had hidden evenly among the jobs that ended meanwhile. */
  noteClockAdvance(byMs: number): void {
    const jobs = this.#untimedJobs;
    if (jobs.length === 0) return;
    this.#untimedJobs = [];
    const hiddenMs = Math.max(0, byMs) / jobs.length;
    this.#computeMs = movingAverage(this.#computeMs, hiddenMs);
    for (const ms of jobs) this.#addJobTime(ms + hiddenMs);
  }

  #addJobTime(ms: number): void {
    this.#autoPrefetch.ran(ms);
    const kept = 1 - 1 / (PACE_WINDOW_CLAIMS * Math.max(this.#options.concurrency, this.#lastClaimAsked));
    this.#recentJobs = this.#recentJobs * kept + 1;
    this.#recentWorkMs = this.#recentWorkMs * kept + ms;
    this.#ownAverageMs = movingAverage(this.#ownAverageMs, ms);
  }
}
