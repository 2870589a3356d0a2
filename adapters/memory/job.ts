import type { JobState, RawBody, Signal, Wait } from "../../src/broker.ts";
import type { IdHolder } from "./ids.ts";
import { MemoryLease } from "./leases.ts";
import type { Level, ReadyJob } from "./levels.ts";
import type { Keyed } from "./turns.ts";

/** A job as the store keeps it. */
export interface MemoryJob extends ReadyJob, IdHolder, Keyed {
  readonly body: RawBody;
  readonly headers: Readonly<Record<string, string>>;
  readonly level: Level;
  /** Unix milliseconds. */
  readonly enqueuedAt: number;
  /** `line` is the line of its key. A `paced` job is among the delayed ones, for its key's rate. */
  place: "ready" | "line" | "delayed" | "paced" | "dead" | MemoryLease<MemoryJob>;
  position: number;
  attempts: number;
  suspect: boolean;
  /** When a delayed job is due, by the broker's clock. */
  dueAt: number;
  /** Why and when the job became a dead letter, in Unix milliseconds. */
  error: string;
  diedAt: number;
  /** The text that was last saved with it. */
  saved: string | undefined;
  signals?: readonly Signal[] | undefined;
  /** Its last wait, as far as that still applies. */
  wait?: Wait;
}

/** Returns the state that lookups show. */
export function stateOf({ place, dueAt }: MemoryJob, now: number): Exclude<JobState, "done"> {
  if (place instanceof MemoryLease) return "held";
  if (place === "delayed" || place === "paced") return dueAt > now ? "delayed" : "ready";
  return place === "dead" ? "dead" : "ready";
}

/** A retry, a death and a redrive each give the job a new position. */
export function refOf({ position, id }: MemoryJob, state: JobState): string {
  return `${position}-${state}-${id}`;
}

export function idInRef(ref: string): string {
  return ref.split("-").slice(2).join("-");
}
