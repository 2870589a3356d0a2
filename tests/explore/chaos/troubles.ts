/**
 * Records the disturbances of a chaos run.
 *
 * @module
 */
import type { FaultRecord } from "../../support/fault_log.ts";

export interface Trouble extends FaultRecord {
  /**
   * The name of a process (`w1.3` is the third one at place `w1`), a place for faults of its network (`w1`),
   * `"server"`, or `"machine"` for a stall that nobody caused.
   */
  readonly whom: string;
}

/** Disturbances of processes and servers. Network faults have the names of the proxy. */
export const KILLED = "killed";
export const STOPPED = "stopped";
export const FROZEN = "frozen past its lease";
export const STALLED = "stalled by the machine";

/** Collects the disturbances of processes and of a server. */
export class Troubles {
  readonly #records: { kind: string; whom: string; fromMs: number; toMs: number }[] = [];

  get records(): readonly Trouble[] {
    return this.#records;
  }

  /** Records a disturbance that has just ended, with its duration in milliseconds. */
  add(kind: string, whom: string, lastedMs = 0): void {
    const toMs = Date.now();
    this.#records.push({ kind, whom, fromMs: toMs - lastedMs, toMs });
  }

  /** Records the beginning of a disturbance. Returns a function that records its end. */
  begin(kind: string, whom: string): () => void {
    const record = { kind, whom, fromMs: Date.now(), toMs: Number.POSITIVE_INFINITY };
    this.#records.push(record);
    return () => {
      record.toMs = Math.min(record.toMs, Date.now());
    };
  }
}

const LOOK_MS = 100;
const LATE_MS = 400;

/**
 * Reports each time in which this process did not run long enough to endanger leases. Returns a function that
 * stops this.
 */
export function watchStalls(onStall: (ms: number) => void): () => void {
  let last = performance.now();
  const timer = setInterval(() => {
    const now = performance.now();
    if (now - last > LATE_MS) onStall(Math.round(now - last));
    last = now;
  }, LOOK_MS);
  return () => clearInterval(timer);
}
