/**
 * Checks what one machine must do in time: renew a lease, release a prefetched job, retry after a timeout.
 * Nothing happens when a loop forgets one of these, so each check sets a timer on the world's clock.
 *
 * @module
 */
import type { Delivery, Verdict } from "../../../src/broker.ts";
import { UNIQUE_HEADER } from "../../../src/define/checked.ts";
import { key, type QueueWatch, type Received, slotOf } from "./loop_checks.ts";
import type { Machine } from "./machine.ts";
import type { QueuePlan } from "./plan.ts";
import type { RunRecord } from "./run_record.ts";
import type { Fail } from "./violation.ts";

/** "About a second": a prefetched job stays for at least the first time, and at most the second. */
const PREFETCH_MS = { least: 900, most: 1_200 } as const;
/** A retry counts as in time if it is due within this many milliseconds. */
const RETRY_PRECISION_MS = 1_000;
/** The longest pause of a loop after a failed request, in milliseconds. */
const MAX_BACKOFF_MS = 10_000;
/** The round trips in which a loop can bring news to the broker. It may have to wait for other requests. */
const TRIPS = 4;
/** Timers have whole milliseconds and clocks drift, so everything may take this much longer. */
const SLACK_MS = 50;

/** The facts about a machine that its loop cannot change. Times are on the world's clock. */
export interface Surroundings {
  readonly isCalmCron: boolean;
  readonly roundTripMs: number;
  at(time: number, check: () => void): void;
  /** True if a request in this time may have failed. */
  hadFaults(from: number, to: number): boolean;
  /** False if a drain may need all of its requests for renewals and verdicts. */
  hasSpareRequest(): boolean;
  /** Returns the longest delay of a job's retry, in milliseconds. */
  maxRetryMs(queue: QueuePlan, job: Delivery): number;
  fitsOneDrain(queue: QueuePlan, job: Delivery): boolean;
}

interface Watched {
  readonly machine: Machine;
  readonly stopCalled: boolean;
  readonly ended: boolean;
}

interface TimedOptions {
  readonly isDrain: boolean;
  readonly surroundings: Surroundings;
}

export class TimedChecks {
  /** True once the loop has another reason to release jobs: a pause or a last chance. */
  mayRelease = false;
  readonly #loop: Watched;
  readonly #options: TimedOptions;
  readonly #around: Surroundings;
  readonly #fail: Fail;
  /** The leases whose deadline and whose waiting jobs have a timer. */
  readonly #leases = new Set<string>();
  readonly #claims = new Set<string>();

  constructor(loop: Watched, options: TimedOptions, fail: Fail) {
    this.#loop = loop;
    this.#options = options;
    this.#around = options.surroundings;
    this.#fail = fail;
  }

  received(queue: QueueWatch, { delivery, arrivedAt }: Received): void {
    const { id, leaseId, suspect } = delivery;
    this.mayRelease ||= suspect;
    if (suspect && this.#around.isCalmCron) this.#fail("attemptLost", `job ${id} came as a suspect`);
    // One batch is the default of a handler of batches, and no choice of the user.
    const { batchSize, prefetch = batchSize } = queue.plan;
    const isChosen = prefetch !== "auto" && (batchSize === 1 || prefetch !== batchSize);
    if (isChosen || this.#claims.has(leaseId)) return;
    this.#claims.add(leaseId);
    this.#watchWaiting(queue, leaseId, arrivedAt + PREFETCH_MS.most);
  }

  started(queue: QueueWatch, known: Received, run: RunRecord): void {
    const { leaseId } = known.delivery;
    run.onEnd = () => {
      if (run.succeeded) this.#succeeded(queue, known);
      else if (run.hasTimedOut) this.#watchRetry(queue, known);
    };
    if (this.#leases.has(leaseId)) return;
    this.#leases.add(leaseId);
    this.#watchLease(queue, leaseId);
  }

  slotTaken({ slots, running, plan }: QueueWatch): void {
    if (running.size < plan.concurrency) return;
    const now = this.#now;
    const wasFree = now - slots.freedAt > (plan.cleanUpMs ?? 0) + 5;
    if (wasFree || slots.fullSince === undefined) slots.fullSince = now;
  }

  slotFreed({ slots, running, plan }: QueueWatch): void {
    if (running.size === plan.concurrency - 1) slots.freedAt = this.#now;
    slots.endedAt = this.#now;
    slots.isBehindSlow = false;
  }

  claimSent({ slots }: QueueWatch): void {
    if (slots.isBehindSlow)
      this.#fail("reclaimedBusy", "claimed, though no handler has ended since its release");
  }

  verdictSent(queue: QueueWatch, known: Received, verdict: Verdict): void {
    const { delivery, waits, arrivedAt } = known;
    const { plan, running, slots } = queue;
    const isCharged = "error" in verdict && verdict.error?.includes("does not fit into one drain");
    if (isCharged && this.#around.isCalmCron && this.#around.fitsOneDrain(plan, delivery))
      this.#fail("chargedUnjustly", `job ${delivery.id} was failed with "${verdict.error}"`);
    if (verdict.kind === "release") known.releasedAt ??= this.#now;
    if (verdict.kind !== "release" || !waits || this.mayRelease || this.#loop.stopCalled) return;
    const waitedMs = this.#now - arrivedAt;
    const isEarly = waitedMs < PREFETCH_MS.least && !this.#isBehindStuck(queue, known);
    // A drain also releases the jobs that its budget has no room for.
    if (isEarly && !this.#options.isDrain && !this.#around.hadFaults(0, this.#now))
      this.#fail("earlyRelease", `released job ${delivery.id} after ${waitedMs} ms`);
    const isStuck = running.size >= plan.concurrency && slots.freedAt < arrivedAt + PREFETCH_MS.least;
    if (isStuck && waitedMs >= PREFETCH_MS.least) slots.isBehindSlow = true;
  }

  lost({ plan }: QueueWatch, { run, delivery }: Received): void {
    if (run?.running !== true || this.#loop.stopCalled) return;
    if (this.#wasDisturbed(this.#now - plan.leaseMs - SLACK_MS)) return;
    this.#fail("leaseNotRenewed", `gave up lease ${delivery.leaseId} while job ${delivery.id} ran`);
  }

  /** True if a job waited behind one that is due for its release. It must go too, or it would overtake. */
  #isBehindStuck({ received }: QueueWatch, { order, arrivedAt }: Received): boolean {
    for (const other of received.values()) {
      if (other.order >= order || other.run !== undefined) continue;
      const isOverdue = this.#now - other.arrivedAt >= PREFETCH_MS.least;
      if (isOverdue && (other.waits || (other.releasedAt ?? 0) >= arrivedAt)) return true;
    }
    return false;
  }

  /** The broker must not end a lease that holds a job which has started. */
  #watchLease(queue: QueueWatch, leaseId: string): void {
    const lease = queue.model.leases.get(leaseId);
    if (lease === undefined || lease.over) return;
    const { deadline } = lease;
    this.#whileRunning(deadline, () => {
      if (lease.deadline > deadline) return this.#watchLease(queue, leaseId);
      if (this.#wasDisturbed(deadline - queue.plan.leaseMs - this.#around.roundTripMs)) return;
      for (const known of heldIn(queue, leaseId)) {
        if (known.run === undefined || known.lost || known.run.hasTimedOut) continue;
        this.#fail("leaseNotRenewed", `lease ${leaseId} expired with job ${known.delivery.id}`);
      }
    });
  }

  /** @param dueAt when the jobs of a claim must be released, if they have no slot. */
  #watchWaiting(queue: QueueWatch, leaseId: string, dueAt: number): void {
    const { plan, slots, running } = queue;
    const allowedMs = plan.settleWithinMs + this.#newsMs;
    this.#whileRunning(dueAt + allowedMs, () => {
      const known = heldIn(queue, leaseId).find(({ waits }) => waits);
      if (known === undefined || this.#loop.stopCalled) return;
      const now = this.#now;
      const isFull = running.size >= plan.concurrency || now - slots.freedAt < (plan.cleanUpMs ?? 0);
      const wasFull = isFull && slots.fullSince !== undefined && slots.fullSince <= dueAt;
      const couldSend = this.#around.hasSpareRequest() && !this.#wasDisturbed(dueAt - MAX_BACKOFF_MS);
      if (!wasFull || !couldSend) return this.#watchWaiting(queue, leaseId, now + PREFETCH_MS.most);
      this.#fail("stuckPrefetch", `job ${known.delivery.id} has had no slot for ${now - known.arrivedAt} ms`);
    });
  }

  /** A handler that timed out has ended. Its job must be ready again after its backoff. */
  #watchRetry(queue: QueueWatch, known: Received): void {
    const { plan } = queue;
    const job = slotOf(queue, known)?.job;
    if (job === undefined || known.lost || known.cancelled) return;
    // Another job may have its id, so a call by that id could run the wrong one. It waits for its lease.
    if (UNIQUE_HEADER in known.delivery.headers) return;
    const endedAt = this.#now;
    const attempt = known.delivery.attempt;
    const backoffMs = this.#around.maxRetryMs(plan, known.delivery);
    const dueAt = endedAt + (plan.cleanUpMs ?? 0) + backoffMs + plan.settleWithinMs + this.#newsMs;
    this.#whileRunning(dueAt, () => {
      if (this.#loop.stopCalled || !this.#around.hasSpareRequest()) return;
      if (this.#wasDisturbed(known.arrivedAt - MAX_BACKOFF_MS) || job.charged !== attempt) return;
      const isLate = job.state === "delayed" && job.dueAt > dueAt + RETRY_PRECISION_MS;
      if (isLate || slotOf(queue, known)?.state === "held")
        this.#fail("lateRetry", `the handler of job ${job.id} ended at ${endedAt}, and it is ${job.state}`);
    });
  }

  /** Remembers a success, once its machine has had the time to tell the broker. */
  #succeeded(queue: QueueWatch, known: Received): void {
    const job = slotOf(queue, known)?.job;
    if (job === undefined) return;
    job.succeededIn = [...(job.succeededIn ?? []), known.delivery.leaseId];
    const { machine } = this.#loop;
    const endedAt = this.#now;
    if (this.#loop.ended || this.#loop.stopCalled) return;
    // Most jobs are acked within their lease, and need no timer.
    if (!known.lost && machine.pausedBetween(known.arrivedAt, endedAt + 1) === 0) return;
    const toldAt = endedAt + (queue.plan.cleanUpMs ?? 0) + queue.plan.settleWithinMs + 2 * this.#newsMs;
    this.#around.at(toldAt, () => {
      if (!machine.alive && !this.#loop.ended) return;
      if (this.#loop.stopCalled || this.#around.hadFaults(endedAt - MAX_BACKOFF_MS, toldAt)) return;
      if (!this.#around.hasSpareRequest()) return;
      const fate = () => (this.#loop.ended ? "ended" : machine.alive ? "runs" : "crashed");
      job.succeededOn = { label: machine.label, fate };
      job.fateAtDeath = undefined;
    });
  }

  #whileRunning(time: number, check: () => void): void {
    this.#around.at(time, () => {
      if (this.#loop.machine.alive && !this.#loop.ended) check();
    });
  }

  /** True if a request may have failed since then, or the machine was frozen or blocked. */
  #wasDisturbed(from: number): boolean {
    const now = this.#now;
    return this.#around.hadFaults(from, now) || this.#loop.machine.pausedBetween(from, now + 1) > 0;
  }

  get #newsMs(): number {
    return TRIPS * this.#around.roundTripMs + SLACK_MS;
  }

  get #now(): number {
    return this.#loop.machine.trueNow();
  }
}

/** Returns the deliveries of a lease that the broker still holds. */
function heldIn({ model, received }: QueueWatch, leaseId: string): Received[] {
  return [...(model.leases.get(leaseId)?.slots.values() ?? [])]
    .filter(({ state }) => state === "held")
    .flatMap(({ job }) => received.get(key(leaseId, job.id)) ?? []);
}
