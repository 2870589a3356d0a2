/**
 * Learns how many requests the jobs of one queue make, and passes that on to the next drain in a memo.
 *
 * Some requests are hidden from a drain, such as chains of redirects and calls of bindings. They only show
 * when the platform refuses a request although the budget has room. The drain then assumes more of them per
 * job. Each later drain assumes a little less, because the handler may have changed. A budget
 * with `requestsPerJob` declares their number instead.
 *
 * @module
 */
import type { Measured } from "../claim_size.ts";
import type { HandlerCall } from "../records.ts";

/** The weight of the newest job in the average. */
const WEIGHT = 0.3;
/** The range of hidden requests per job that is assumed, and the share of them that the next drain keeps. */
const HIDDEN = { least: 0.1, most: 16, kept: 0.98 } as const;

export class RequestCosts {
  /** The figures of an earlier drain. */
  readonly earlier: Memo | undefined;
  readonly #turn: number[] | undefined;
  /** The moving average per job in this drain. Undefined before the first has ended. */
  #average: number | undefined;
  #peak: number | undefined;
  readonly #isDeclared: boolean;
  hiddenPerJob: number;
  /** See {@linkcode Memo.needsWholeBudget}. */
  needsWholeBudget: boolean;
  /** The number of jobs that this drain has started. */
  started = 0;

  constructor(memo: string | undefined, declared?: number) {
    this.#isDeclared = declared !== undefined;
    this.earlier = fromMemo(memo);
    this.#turn = turnIn(memo);
    const hidden = (this.earlier?.hiddenPerJob ?? 0) * HIDDEN.kept;
    this.hiddenPerJob = declared ?? (hidden < HIDDEN.least ? 0 : hidden);
    this.needsWholeBudget = this.earlier?.needsWholeBudget ?? false;
  }

  /** The requests of a usual job in this drain. Claims are planned with it. */
  get usual(): number | undefined {
    return this.#average === undefined ? undefined : this.#average + this.hiddenPerJob;
  }

  /** The requests of the largest job in this drain. Starts are planned with it, so that few are cut short. */
  get peak(): number | undefined {
    return this.#peak === undefined ? undefined : this.#peak + this.hiddenPerJob;
  }

  /**
   * Returns how many more requests to expect from a running handler. A known cost counts as at least `least`.
   */
  outstanding(call: HandlerCall, least: number): number {
    const known = this.#peak ?? this.earlier?.requestsPerJob ?? 0;
    const each = known && Math.max(known, least);
    return Math.max(0, each * call.held.length - call.requests);
  }

  record(call: HandlerCall): void {
    const each = call.requests / call.held.length;
    const known = this.#average ?? each;
    // If a job needs more requests than those before it, plan with its full number.
    this.#average = Math.max(each, known + WEIGHT * (each - known));
    this.#peak = Math.max(each, this.#peak ?? 0);
  }

  /** Assumes at least this many hidden requests per job, unless their number is declared. */
  assumeHidden(perJob: number): void {
    if (this.#isDeclared) return;
    this.hiddenPerJob = Math.min(HIDDEN.most, Math.max(this.hiddenPerJob, perJob));
  }

  /** Returns the queue's next memo, or undefined if nothing is known. */
  memo(measured: Measured): string | undefined {
    const requestsPerJob = this.#average ?? this.earlier?.requestsPerJob;
    if (requestsPerJob === undefined) return undefined;
    const hiddenPerJob = this.#isDeclared ? 0 : this.hiddenPerJob;
    const { needsWholeBudget } = this;
    return withTurn(toMemo({ ...measured, requestsPerJob, hiddenPerJob, needsWholeBudget }), this.#turn);
  }
}

// --- the memo: a text that the broker keeps with the queue ---

interface Memo extends Measured {
  readonly requestsPerJob: number;
  /** The requests per job that the platform seems to count, but the drain cannot see. */
  readonly hiddenPerJob?: number;
  /** True if a job was cut short beside others. The next drain runs the queue's first job alone. */
  readonly needsWholeBudget?: boolean;
}

const MEMO =
  /^1 averageMs=(\d+(?:\.\d+)?) prefetch=(\d+) requestsPerJob=(\d+(?:\.\d+)?)(?: hidden=(\d+\.\d+))?( whole)?$/;
const TURN = / ?turn=(\d{1,9}(?:,\d{1,9})*)$/;

/** Returns the text of a memo: printable ASCII, well below the limit of 256 characters. */
export function toMemo({
  averageMs,
  prefetch,
  requestsPerJob,
  hiddenPerJob,
  needsWholeBudget,
}: Memo): string {
  const figures = `1 averageMs=${averageMs.toFixed(3)} prefetch=${prefetch} requestsPerJob=${requestsPerJob.toFixed(3)}`;
  return `${figures}${hiddenPerJob ? ` hidden=${hiddenPerJob.toFixed(3)}` : ""}${needsWholeBudget ? " whole" : ""}`;
}

/** Reads a memo. Returns undefined if there is none or if it has another form. */
export function fromMemo(memo = ""): Memo | undefined {
  const match = MEMO.exec(memo.replace(TURN, ""));
  if (match === null) return undefined;
  const [averageMs, prefetch, requestsPerJob] = match.slice(1).map(Number) as [number, number, number];
  if (prefetch < 1) return undefined;
  return {
    averageMs,
    prefetch,
    requestsPerJob,
    ...(match[4] !== undefined && { hiddenPerJob: Number(match[4]) }),
    ...(match[5] !== undefined && { needsWholeBudget: true }),
  };
}

/** Returns the indexes of the queues that the next drain begins with. */
export function turnIn(memo = ""): number[] | undefined {
  return TURN.exec(memo)?.[1]?.split(",").map(Number);
}

/** Returns a memo with this turn in it. */
export function withTurn(memo: string, turn: readonly number[] | undefined): string {
  return turn === undefined ? memo : `${memo.replace(TURN, "")} turn=${turn}`.trim();
}
