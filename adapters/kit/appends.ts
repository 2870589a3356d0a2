/**
 * Lets verdicts append, for an adapter whose saves can, and which carries out a request in one transaction.
 *
 * @module
 */
import type { Settlement, SettleResult } from "../../src/broker.ts";

/** Returns the settlements with each verdict's appended text as a save right before that verdict. */
export function splitAppends(settlements: readonly Settlement[]): readonly Settlement[] {
  if (!settlements.some(isSplit)) return settlements;
  return settlements.flatMap((one): Settlement[] => {
    if (!isSplit(one)) return [one];
    const { delivery, verdict } = one;
    const { saved = "", isAppended, ...rest } = verdict;
    return [
      { delivery, verdict: { kind: "save", saved, isAppended } },
      { delivery, verdict: rest as Settlement["verdict"] },
    ];
  });
}

/** Returns the results of the settlements, given those of their {@linkcode splitAppends}. */
export function joinResults(
  settlements: readonly Settlement[],
  results: readonly SettleResult[],
): readonly SettleResult[] {
  if (results.length === settlements.length) return results;
  let saves = 0;
  return settlements.map((one, at) => {
    if (isSplit(one)) saves += 1;
    return results[at + saves] as SettleResult;
  });
}

function isSplit({ verdict }: Settlement): boolean {
  return verdict.isAppended === true && verdict.kind !== "save" && verdict.saved !== undefined;
}
