/**
 * Shows what a job waits for.
 *
 * @module
 */
import type { JobRef, PeekedJob } from "../../broker.ts";
import { shownId } from "../../names.ts";
import { readSaved } from "../saved.ts";
import type { WaitKind } from "../saved_waits.ts";
import { parentOf } from "./answers.ts";
import { usersSignals } from "./signal.ts";

/** A call of `sleep`, `waitFor` or `invoke` that has not returned, or a step in its backoff. */
export interface JobWait {
  readonly kind: WaitKind;
  readonly name: string;
  /** When it ends or times out, in Unix milliseconds. */
  readonly until?: number;
  readonly child?: JobRef;
  /** True for `run.receive`, whose kind is `signal`. */
  readonly isMessage?: true;
}

export interface WaitDetails {
  /** The job's open waits. Unset if it does not wait. */
  readonly waitingFor?: readonly JobWait[];
  /** The job that invoked this one. */
  readonly parent?: JobRef;
  /** The jobs that this one has invoked, also those that have ended. */
  readonly children?: readonly JobRef[];
  /** The values of the signals that it has received, by name. */
  readonly signals?: Readonly<Record<string, unknown>>;
}

/** Returns what a job waits for, or undefined if it does not wait. */
export function waitingFor({ state, saved }: Pick<PeekedJob, "state" | "saved">): JobWait[] | undefined {
  if (state !== "delayed") return undefined;
  const { suspension, waits = {}, awaits } = readSaved(saved);
  if (awaits !== undefined) return awaits.length > 0 ? [...awaits] : undefined;
  return suspension?.keys
    .flatMap((key) => waits[key] ?? [])
    .map(({ kind, name, until, child }) => ({
      kind,
      name,
      ...(until !== undefined && { until }),
      ...(child && { child: { queue: child.queue, id: child.id } }),
    }));
}

function childrenOf({ saved }: PeekedJob): JobRef[] {
  const { records, waits } = readSaved(saved);
  const calls = Object.values({ ...records, ...waits });
  return calls.flatMap((call) => call?.child ?? []).map(({ queue, id }) => ({ queue, id }));
}

export function waitDetailsOf(job: PeekedJob): WaitDetails {
  const waits = waitingFor(job);
  const parent = parentOf(job);
  const children = childrenOf(job);
  const signals = usersSignals(job.signals ?? []);
  return {
    ...(waits && { waitingFor: waits }),
    ...(parent && { parent: { ...parent, id: shownId(parent.id) } }),
    ...(children.length > 0 && { children }),
    ...(signals.length > 0 && { signals: Object.fromEntries(signals) }),
  };
}
