/**
 * The names under which users see the states of jobs and runs. The dashboard imports this file too.
 *
 * @module
 */
import type { JobState } from "../broker.ts";
import type { WaitKind } from "./saved_waits.ts";

/**
 * - `ready`: it waits for a worker.
 * - `delayed`: it was enqueued with a delay, or waits for its group.
 * - `sleeping`: it waits only for a time.
 * - `waiting`: it waits for a signal or a child.
 * - `retrying`: it waits for the next attempt, its own or that of a step.
 * - `blocked`: the code does not fit the run's journal, or has broken a rule.
 */
export const STATUSES = [
  "ready",
  "delayed",
  "running",
  "sleeping",
  "waiting",
  "retrying",
  "paused",
  "blocked",
  "done",
  "failed",
  "cancelled",
] as const;

export type Status = (typeof STATUSES)[number];

interface Shown {
  readonly state: JobState;
  readonly attempts?: number | undefined;
  readonly waitingFor?: readonly { readonly kind: WaitKind }[] | undefined;
  readonly run?: { readonly status: Status } | undefined;
}

/** Returns the status of a job as `find` and the HTTP API return it. */
export function statusOf({ state, attempts, waitingFor = [], run }: Shown): Status {
  if (run !== undefined) return run.status;
  if (state !== "delayed") return state === "held" ? "running" : state === "dead" ? "failed" : state;
  if (waitingFor.length === 0) return attempts ? "retrying" : state;
  if (waitingFor.some(({ kind }) => kind === "retry")) return "retrying";
  return waitingFor.every(({ kind }) => kind === "sleep") ? "sleeping" : "waiting";
}
