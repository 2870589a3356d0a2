import type { Capability } from "../../src/broker.ts";
import { ALL_BUT_WAITS } from "../kit/offers.ts";

export const SQLITE_CAPABILITIES: ReadonlySet<Capability> = new Set([
  ...ALL_BUT_WAITS,
  "append",
  "verdictAppend",
  "commit",
  "unseenSignals",
  "urgentSignals",
  "replacesDone",
  "keyedIds",
  "groups",
  "history",
  "sharing",
  "signals",
]);
