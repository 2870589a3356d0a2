/**
 * Learns how the cost of a queue's handler calls depends on their size, in time or in requests. Pure.
 *
 * A call's own cost is shared by its jobs, so the largest batch says best what one more job costs. Larger
 * calls are scaled up from it in proportion, which is safe whether the call or each job causes the cost.
 *
 * A costly small call can mean two things: some jobs are costly, or every call is. Only calls of very
 * different sizes and nearly equal cost show the second. If calls of 1, 5 and 4 jobs took 8, 7 and 6
 * requests, the cost is per call. A further job then counts as 8 / 5 requests, and not as 8.
 *
 * @module
 */

/** The cost is per call if, among so many calls, sizes differ at least and costs at most by these factors. */
const PER_CALL = { calls: 3, sizeFactor: 5, costFactor: 1.5 } as const;

/** The size of a call, and its time or requests. */
export interface SizedCost {
  readonly jobs: number;
  readonly cost: number;
}

export class CallCosts {
  /** The most that a call of this drain has cost for each of its jobs. */
  peakPerJob = 0;
  /** The last of this drain's largest batches. */
  #largestBatch: SizedCost | undefined;
  readonly #sizes = { least: Number.POSITIVE_INFINITY, most: 0 };
  readonly #costs = { least: Number.POSITIVE_INFINITY, most: 0 };
  readonly #earlierOfOneJob: number;
  #count = 0;
  #wasCutShort = false;

  /** Takes the costs from earlier drains. They hold until a call contradicts them. */
  constructor(perCall?: SizedCost, ofOneJob = 0) {
    this.#earlierOfOneJob = ofOneJob;
    if (perCall === undefined) return;
    this.#count = PER_CALL.calls;
    this.#widen(1, perCall.cost);
    this.#widen(perCall.jobs, perCall.cost);
  }

  note(jobs: number, cost: number, wasCutShort: boolean): void {
    this.peakPerJob = Math.max(this.peakPerJob, cost / jobs);
    if (jobs >= (this.#largestBatch?.jobs ?? 2)) this.#largestBatch = { jobs, cost };
    this.#count += 1;
    this.#wasCutShort ||= wasCutShort;
    this.#widen(jobs, cost);
  }

  /**
   * The cost of a call with one job. A drain that starts with a large batch knows it only from earlier ones.
   */
  get ofOneJob(): number {
    return Math.max(this.peakPerJob, Math.min(this.#earlierOfOneJob, this.#costs.least));
  }

  /** The largest size and the highest cost, if the calls have shown that size makes little difference. */
  get perCall(): SizedCost | undefined {
    const [sizes, costs] = [this.#sizes, this.#costs];
    // The full cost of a call that was cut short is unknown.
    if (this.#wasCutShort || this.#count < PER_CALL.calls) return undefined;
    if (sizes.most < sizes.least * PER_CALL.sizeFactor) return undefined;
    return costs.most <= costs.least * PER_CALL.costFactor
      ? { jobs: sizes.most, cost: costs.most }
      : undefined;
  }

  /** The cost of each job in a large batch. Undefined while only single jobs are known. */
  get perBatchedJob(): number | undefined {
    const batch = this.perCall ?? this.#largestBatch;
    return batch && batch.cost / batch.jobs;
  }

  #widen(jobs: number, cost: number): void {
    const [sizes, costs] = [this.#sizes, this.#costs];
    sizes.least = Math.min(sizes.least, jobs);
    sizes.most = Math.max(sizes.most, jobs);
    costs.least = Math.min(costs.least, cost);
    costs.most = Math.max(costs.most, cost);
  }
}
