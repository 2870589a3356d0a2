/**
 * The text that a drain stores with a queue for the next drain.
 *
 * @module
 */
import type { Measured } from "../claim_size.ts";

export interface Memo extends Measured {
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

/** Returns the indexes of the queues that the next drain begins with. See turns.ts. */
export function turnIn(memo = ""): number[] | undefined {
  return TURN.exec(memo)?.[1]?.split(",").map(Number);
}

/** Returns a memo with this turn in it. */
export function withTurn(memo: string, turn: readonly number[] | undefined): string {
  return turn === undefined ? memo : `${memo.replace(TURN, "")} turn=${turn}`.trim();
}
