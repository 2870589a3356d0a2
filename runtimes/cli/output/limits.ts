/**
 * Limits as people read them.
 *
 * @module
 */
import type { KeyRules, LimitedKey } from "../../../src/broker.ts";
import { exactDuration } from "../../../src/util/duration_text.ts";

export function limitsOf({ running, rate, ordered }: KeyRules): string {
  return [
    ...(running === undefined ? [] : [`${running.toLocaleString("en")} at a time`]),
    ...(rate === undefined ? [] : [`${rate.jobs.toLocaleString("en")} per ${exactDuration(rate.perMs)}`]),
    ...(ordered ? ["one by one, in order"] : []),
  ].join(", ");
}

export function limitedKeyLine({ key, ...limit }: LimitedKey): string {
  return `${key}: at most ${limitsOf(limit)}`;
}
