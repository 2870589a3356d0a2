/** Calculates figures from the calls that the service has seen. */
import type { Call } from "./service.ts";

/** Returns the `n`th number of a fixed sequence that is spread evenly between `low` and `high`. */
export function uneven(n: number, low: number, high: number): number {
  return low + (high - low) * ((n * 0.618034) % 1);
}

export function waitsMs(calls: readonly Call[]): number[] {
  return calls.map(({ dueAt, startedAt }) => startedAt - dueAt);
}

function inFlight(calls: readonly Call[], at: number): number {
  return calls.filter(({ startedAt, endedAt }) => startedAt <= at && at < endedAt).length;
}

export function mostAtOnce(calls: readonly Call[]): number {
  return Math.max(0, ...calls.map(({ startedAt }) => inFlight(calls, startedAt)));
}

/** Returns the most calls that began within `windowMs`. */
export function largestBurst(calls: readonly Call[], windowMs: number): number {
  return mostAtOnce(calls.map((call) => ({ ...call, endedAt: call.startedAt + windowMs })));
}

/** Returns the share of the slots that had a call in flight, in the time in which a job was waiting. */
export function busyShare(calls: readonly Call[], slots: number): number {
  let [backlogMs, busyMs, countedUntil] = [0, 0, 0];
  for (const { dueAt, startedAt: to } of calls.toSorted((a, b) => a.dueAt - b.dueAt)) {
    const from = Math.max(dueAt, countedUntil);
    if (to <= from) continue;
    backlogMs += to - from;
    for (const call of calls)
      busyMs += Math.max(0, Math.min(to, call.endedAt) - Math.max(from, call.startedAt));
    countedUntil = to;
  }
  return busyMs / backlogMs / slots;
}
