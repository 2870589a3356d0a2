/**
 * The outcome of adding a job, for adapters that are written in TypeScript.
 *
 * @module
 */
import type { Enqueued } from "../../src/broker.ts";

export type Outcome = "added" | "duplicate" | "otherKey";

export function toEnqueued(id: string, outcome: Outcome = "added"): Enqueued {
  return outcome === "otherKey"
    ? { id, duplicate: true, isHeldByOtherKey: true }
    : { id, duplicate: outcome === "duplicate" };
}
