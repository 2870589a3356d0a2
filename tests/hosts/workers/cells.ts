/**
 * Lists the places where the conformance cases run inside workerd: their names, missing capabilities, and
 * numbers of cases. Used by Bun, which registers the cases, and by workerd, which runs them.
 *
 * @module
 */

import type { CaseNeed } from "../../../adapters/conformance/run_cases.ts";
import { NATS_LACKS } from "../../brokers/conformance/nats_engine.ts";

export interface Cell {
  /** The adapter's name, as in `Broker.name`. */
  readonly name: string;
  readonly lacks: Readonly<Partial<Record<CaseNeed, string>>>;
  readonly shortMs: number;
}

export const CELLS = {
  memory: {
    name: "memory",
    lacks: { waits: "its claims answer at once", moveOut: "its jobs end with the process" },
    shortMs: 1000,
  },
  /** The adapter within an object, on the object's storage. */
  "object's sqlite": {
    name: "sqlite",
    lacks: { waits: "its claims answer at once", publish: "it would cost as much as a save" },
    shortMs: 1000,
  },
  /** The same from outside, through the object's stub. */
  "durable object": {
    name: "durable-object",
    lacks: {
      waits: "an object answers at once",
      queues: "a namespace does not list its objects",
      wake: "an object runs its handlers itself, and a drain from outside ends by itself",
      simulatedTime: "the object goes by its own clock",
    },
    shortMs: 2000,
  },
  redis: {
    name: "redis",
    lacks: { waits: "a request over HTTP is answered at once" },
    shortMs: 10_000,
  },
  postgres: {
    name: "postgres",
    lacks: {
      waits: "a waiting claim would keep a connection and a transaction",
      publish: "it would cost as much as a save",
    },
    shortMs: 10_000,
  },
  nats: { name: "nats", lacks: NATS_LACKS, shortMs: 2000 },
} as const satisfies Record<string, Cell>;

/** The cases of the Platform port. */
export const PLATFORM_CELL = {
  name: "workers",
  lacks: { stop: "an isolate is ended without a word" },
} as const;

export type CellName = keyof typeof CELLS;

/** The result of a case. */
export interface CaseResult {
  readonly name: string;
  /** `null` if it passed. */
  readonly error: string | null;
}
