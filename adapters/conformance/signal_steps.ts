/**
 * The steps that the cases for signals and children are made of.
 *
 * @module
 */
import {
  type BrokerQueue,
  type JobRef,
  type JobState,
  PARENT_HEADER,
  type Signal,
  type Verdict,
  type Wait,
} from "../../src/broker.ts";
import { job } from "./steps.ts";

type Retry = Extract<Verdict, { kind: "retry" }>;

const YEAR_MS = 365 * 86_400_000;

export function ref({ name }: BrokerQueue, id: string): JobRef {
  return { queue: name, id };
}

/** Returns a verdict that waits a year for one of these signals. */
export function waitFor(names: readonly string[], more: Partial<Wait> = {}): Retry {
  return { kind: "retry", delayMs: YEAR_MS, isFree: true, wait: { names, seen: 0, children: [], ...more } };
}

/** Returns a verdict that enqueues children and waits for them. */
export function invoke(parent: JobRef, ...children: JobRef[]): Retry {
  const headers = { [PARENT_HEADER]: `${parent.queue}|${parent.id}` };
  const enqueue = children.map(({ queue, id }) => ({ queue, job: job(id, { headers }), dedupeWindowMs: 0 }));
  const names = children.map(({ id }) => id);
  return { ...waitFor(names, { children }), enqueue };
}

export async function stateOf(queue: BrokerQueue, id: string): Promise<JobState | "absent"> {
  return (await queue.find?.(id))?.state ?? "absent";
}

export async function signalsOf(queue: BrokerQueue, id: string): Promise<readonly Signal[]> {
  return (await queue.find?.(id))?.signals ?? [];
}
