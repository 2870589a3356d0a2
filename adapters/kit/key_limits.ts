import type { KeyLimit } from "../../src/broker.ts";

/**
 * Returns a limit without other fields, or undefined if it has none.
 *
 * @throws {RangeError} if a number cannot be used. Stored, it would make each claim fail.
 */
export function checkedKeyLimit({ running, rate }: KeyLimit = {}): KeyLimit | undefined {
  const numbers = [
    ...(running === undefined ? [] : [running]),
    ...(rate === undefined ? [] : [rate?.jobs, rate?.perMs]),
  ];
  if (!numbers.every((one) => Number.isSafeInteger(one) && one >= 1))
    throw new RangeError("Cannot limit a key: running, rate.jobs and rate.perMs must be integers from 1 on");
  if (numbers.length === 0) return undefined;
  return { ...(running && { running }), ...(rate && { rate: { jobs: rate.jobs, perMs: rate.perMs } }) };
}
