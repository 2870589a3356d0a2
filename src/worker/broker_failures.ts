/**
 * Remembers which kinds of a worker's requests fail, for the log and the diagnosis.
 *
 * A full broker still answers claims and renewals, so only a request of the same kind ends a failure.
 *
 * @module
 */
import { shownReason } from "../errors.ts";
import type { QueueView, RequestView } from "../loop/views.ts";
import type { Platform } from "../platform.ts";
import type { EddyEvent } from "./events.ts";

/** A failure is lasting if it recurs this long after it began, in milliseconds. */
const LASTING_MS = 5_000;

interface Failure {
  readonly error: Error;
  readonly since: number;
  readonly isLasting: boolean;
  /** Set for verdicts and renewals: the leases that the queue held. Nothing is sent for one that has ended. */
  readonly leases: QueueView["leases"] | undefined;
}

interface BrokerFailuresDeps {
  readonly platform: Pick<Platform, "now">;
  /** The queues that are open. */
  readonly queues: readonly QueueView[];
  /** Called when a failure has ended, and no other one keeps the queue from working. */
  readonly onRecovery: (queue: string) => void;
}

export class BrokerFailures {
  readonly #deps: BrokerFailuresDeps;
  /** By queue, and then by kind of request. */
  readonly #failures = new Map<string, Map<string, Failure>>();

  constructor(deps: BrokerFailuresDeps) {
    this.#deps = deps;
  }

  readonly listener = (event: EddyEvent): void => {
    if (event.type !== "brokerError") return;
    const { queue, verb, error } = event;
    const state = this.#deps.queues.find(({ name }) => name === queue);
    const kind = kindOf(verb, state);
    const failures = this.#failures.get(queue) ?? new Map<string, Failure>();
    const now = this.#deps.platform.now();
    const since = failures.get(kind)?.since ?? now;
    const leases = kind === "settle" || kind === "renew" ? state?.leases.slice() : undefined;
    failures.set(kind, { error, since, isLasting: now - since >= LASTING_MS, leases });
    this.#failures.set(queue, failures);
  };

  /** Call when a request of this kind has worked, or is no longer needed. */
  worked(queue: string, kind: string): void {
    if (!this.#failures.get(queue)?.delete(kind) || this.#obstacles(queue).length > 0) return;
    try {
      this.#deps.onRecovery(queue);
    } catch {
      // A log that fails must not cost the jobs of a reply.
    }
  }

  /** Call when the broker has answered a request of the loop. */
  answered(state: QueueView, request: RequestView, hasBroughtJobs: boolean): void {
    const failures = this.#failures.get(state.name);
    // The loop has given up a request whose reply comes too late.
    if (!failures?.size || !state.requests.includes(request)) return;
    const hasStored = request.verdicts.length + request.saves.length > 0;
    if (hasStored) this.worked(state.name, "settle");
    if (request.renew.length > 0) this.worked(state.name, "renew");
    if (request.claim ?? request.abandon) this.worked(state.name, "claim");
    // The jobs of an ended lease may come back, and then their verdicts may fail again.
    if (hasBroughtJobs && !hasStored) return;
    for (const [kind, { leases }] of failures)
      if (leases?.every((lease) => !state.leases.includes(lease))) this.worked(state.name, kind);
  }

  /** Returns the error that has kept the queue from working for a while. It contains no secret. */
  lastingError(queue: string): string | undefined {
    const failure = this.#obstacles(queue).find(({ isLasting }) => isLasting);
    return failure && shownReason(failure.error);
  }

  /** Leaves out the watch, because a worker without one polls. */
  #obstacles(queue: string): Failure[] {
    return [...(this.#failures.get(queue) ?? [])].flatMap(([kind, one]) => (kind === "watch" ? [] : one));
  }
}

/** An exchange counts as its verdicts and saves, which the loop has put back by now, or else as its claim. */
function kindOf(verb: string, state: QueueView | undefined): string {
  if (verb === "exchange") return state?.verdicts.length || state?.saves.size ? "settle" : "claim";
  return verb === "abandon" ? "claim" : verb;
}
