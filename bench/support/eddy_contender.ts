/**
 * Eddy's side of a comparison.
 *
 * @module
 */
import type { HandlerOptions } from "../../src/mod.ts";
import type { EddyParams } from "../children/eddy.ts";
import type { BrokerSpec } from "./brokers.ts";
import { type ChildOptions, runChild } from "./child.ts";
import type { Contender } from "./compare.ts";

/** The worker claims jobs only for its free slots. Slots that are free together still share a request. */
export const NO_PREFETCH: HandlerOptions = { prefetch: 1, claimAhead: false };

/** @param broker is called for each run, so it can prepare an empty store. */
export function eddyOn(
  name: string,
  broker: () => BrokerSpec | Promise<BrokerSpec>,
  jobs: number,
  options: HandlerOptions = {},
  child: ChildOptions = {},
): Contender {
  return {
    name,
    jobs,
    async run({ concurrency, ...load }) {
      const params: EddyParams = { ...load, broker: await broker(), handler: { ...options, concurrency } };
      return runChild("eddy.ts", params, child);
    },
  };
}
