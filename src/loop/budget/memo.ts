/**
 * A queue's memo: a short text in which one drain tells the next what the queue's jobs cost.
 *
 * @module
 */
import type { EarlierJobStats } from "../claim_size.ts";

export interface Memo extends EarlierJobStats {
  readonly requestsPerJob: number;
  /** Set if the requests are per call: the most jobs that a call has had. `requestsPerJob` is their share. */
  readonly jobsPerCall?: number | undefined;
  /** The requests of a batch handler's call with one job, if those are many. */
  readonly ofOneJob?: number | undefined;
  /** Set if a recent call has fanned out beyond the connections: how many more calls run one at a time. */
  readonly callsAlone?: number | undefined;
  /** The requests per job that the platform seems to count, but the drain cannot see. */
  readonly hiddenPerJob?: number;
  /** True if a job did not fit beside others. The next drain runs the queue's first job alone. */
  readonly needsWholeBudget?: boolean;
  /** The costliest recent handler call, and the number of jobs that it was chosen from. */
  readonly peak?: { readonly ms: number; readonly requests: number; readonly jobs: number };
  /** The next costliest call. Only set if `peak` may be a lone extreme. */
  readonly second?: { readonly ms: number; readonly requests: number } | undefined;
}

const MEMO_PATTERN =
  /^1 averageMs=(\d+(?:\.\d+)?) prefetch=(\d+) requestsPerJob=(\d+(?:\.\d+)?)(?: hidden=(\d+\.\d+))?( whole)?(?: peak=(\d+),(\d+\.\d+),(\d+))?(?: second=(\d+),(\d+\.\d+))?(?: jobsPerCall=([1-9]\d*))?(?: ofOneJob=(\d+))?(?: alone=(\d+))?$/;
const QUEUE_ORDER = / ?turn=(\d{1,9}(?:,\d{1,9})*)$/;

/** Returns the text of a memo: printable ASCII, well below the limit of 256 characters. */
export function toMemo(memo: Memo): string {
  const { averageMs, prefetch, requestsPerJob, hiddenPerJob, needsWholeBudget, peak, second } = memo;
  let text = `1 averageMs=${averageMs.toFixed(3)} prefetch=${prefetch} requestsPerJob=${requestsPerJob.toFixed(3)}`;
  if (hiddenPerJob) text += ` hidden=${hiddenPerJob.toFixed(3)}`;
  if (needsWholeBudget) text += " whole";
  if (peak) text += ` peak=${Math.floor(peak.ms)},${peak.requests.toFixed(2)},${peak.jobs}`;
  if (second) text += ` second=${Math.floor(second.ms)},${second.requests.toFixed(2)}`;
  if (memo.jobsPerCall) text += ` jobsPerCall=${memo.jobsPerCall}`;
  if (memo.ofOneJob) text += ` ofOneJob=${memo.ofOneJob}`;
  if (memo.callsAlone) text += ` alone=${memo.callsAlone}`;
  return text;
}

/** Reads a memo. Returns undefined if there is none or if it has another form. */
export function fromMemo(memo = ""): Memo | undefined {
  const match = MEMO_PATTERN.exec(memo.replace(QUEUE_ORDER, ""));
  if (match === null) return undefined;
  const [averageMs, prefetch, requestsPerJob] = match.slice(1).map(Number) as [number, number, number];
  if (prefetch < 1) return undefined;
  return {
    averageMs,
    prefetch,
    requestsPerJob,
    ...(match[4] !== undefined && { hiddenPerJob: Number(match[4]) }),
    ...(match[5] !== undefined && { needsWholeBudget: true }),
    ...(match[6] !== undefined && {
      peak: { ms: Number(match[6]), requests: Number(match[7]), jobs: Number(match[8]) },
    }),
    ...(match[9] !== undefined && { second: { ms: Number(match[9]), requests: Number(match[10]) } }),
    ...(match[11] !== undefined && { jobsPerCall: Number(match[11]) }),
    ...(match[12] !== undefined && { ofOneJob: Number(match[12]) }),
    ...(match[13] !== undefined && { callsAlone: Number(match[13]) }),
  };
}

/** Returns the indexes of the queues that the next drain begins with. */
export function queueOrderIn(memo = ""): number[] | undefined {
  return QUEUE_ORDER.exec(memo)?.[1]?.split(",").map(Number);
}

/** Returns a memo with this order in it. */
export function withQueueOrder(memo: string, order: readonly number[] | undefined): string {
  return order === undefined ? memo : `${memo.replace(QUEUE_ORDER, "")} turn=${order}`.trim();
}
