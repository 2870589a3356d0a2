/**
 * Checks that waiting for Eddy costs a job nothing, and that a busy queue harms no other. It knows only the
 * plan, the worker's events, and the calls that reach the services.
 *
 * @module
 */
import type { SimulatedPlatform } from "../../../../runtimes/simulated.ts";
import type { EddyEvent } from "../../../../src/worker/events.ts";
import type { Fail } from "../violation.ts";
import { SCHEDULE } from "./app.ts";
import { type AppQueue, nextCronAt, type ObjectPlan } from "./plan.ts";
import { SETTINGS } from "./remote_broker.ts";

/** The time for a poke, the broker's round trips, an alarm and a rate's period, in milliseconds. */
const SLACK_MS = 3_000;
/** The time that each earlier mail adds to the wait of a mail, in milliseconds. */
const EACH_MAIL_MS = 600;

interface QueueRecord {
  readonly plan: AppQueue;
  /** When each job or occurrence is due that has not started. */
  readonly waiting: Map<string, number>;
  readonly running: Set<string>;
  /** When a job last started or ended. */
  movedAt: number;
  readonly calledAt: number[];
}

export class AppModel {
  starts = 0;
  readonly #plan: ObjectPlan;
  readonly #clock: SimulatedPlatform;
  readonly #fail: Fail;
  readonly #queues = new Map<string, QueueRecord>();
  readonly #effects = new Set<string>();
  /** The queues whose schedule the broker has. */
  readonly #scheduled = new Set<string>();
  /** The jobs that were enqueued after the broker's fault. */
  readonly #afterFault = new Set<string>();
  /** The mails that their service has not seen. */
  readonly #mails = new Map<string, { readonly dueAt: number; readonly ahead: number }>();
  /** The longest wait: one slow call. */
  readonly #waitMs: number;
  #faultAt = Infinity;
  /** The first cron after the fault. */
  #recoveredAt = 0;

  constructor(plan: ObjectPlan, clock: SimulatedPlatform, fail: Fail) {
    this.#plan = plan;
    this.#clock = clock;
    this.#fail = fail;
    const calls = plan.queues.map(({ fetches, callMs }) => (fetches === "never" ? 0 : callMs[1]));
    this.#waitMs = Math.max(...calls) + SLACK_MS;
    for (const one of plan.queues) {
      const waiting = new Map<string, number>();
      const { everyMs = Infinity } = one;
      for (let at = everyMs; at <= plan.busyMs; at += everyMs)
        waiting.set(`${SCHEDULE}@${new Date(clock.wallNow() + at).toISOString().replace(".000", "")}`, at);
      this.#queues.set(one.name, { plan: one, waiting, running: new Set(), movedAt: 0, calledAt: [] });
    }
    if (plan.brokerFault) this.faulted(plan.brokerFault.fromMs, plan.brokerFault.toMs);
  }

  get hasStartedAll(): boolean {
    return [...this.#queues.values()].every(({ waiting }) => waiting.size === 0);
  }

  faulted(fromMs: number, toMs: number): void {
    this.#faultAt = Math.min(this.#faultAt, fromMs);
    this.#recoveredAt = nextCronAt(toMs);
  }

  enqueued(queue: string, id: string, dueAt: number): void {
    if (this.#clock.now() > (this.#plan.brokerFault?.toMs ?? Infinity)) this.#afterFault.add(id);
    this.#queue(queue).waiting.set(id, dueAt);
    if (queue === "mails") this.#mails.set(id, { dueAt, ahead: this.#mails.size });
  }

  /** A new schedule waits for its first due time. So if a fault has put off its first write, it begins now. */
  scheduled(queue: string): void {
    if (this.#scheduled.has(queue)) return;
    this.#scheduled.add(queue);
    if (!this.#hadFault) return;
    const { waiting } = this.#queue(queue);
    for (const [id, dueAt] of waiting) if (isOccurrence(id) && dueAt < this.#clock.now()) waiting.delete(id);
  }

  /** Call when a request reaches its service. */
  called(queue: string, id: string, call: string): void {
    const now = this.#clock.now();
    const effect = `call ${call} of ${id}`;
    if (this.#effects.has(effect)) this.#harmed(id, "effectRepeated", effect);
    this.#effects.add(effect);
    this.#mails.delete(id);
    const { plan, calledAt } = this.#queue(queue);
    if (plan.perSecond === undefined || plan.fetches !== "once" || this.#hadFault) return;
    calledAt.push(now);
    // Uneven round trips can move the calls of two periods into one.
    const burst = calledAt.filter((at) => at > now - 1_000).length;
    if (burst > 2 * plan.perSecond) this.#fail("burst", `${burst} calls of ${queue} in a second`);
  }

  hear(event: EddyEvent): void {
    if (!("jobId" in event)) return;
    const { type, jobId } = event;
    const queue = this.#queue(event.queue);
    if (type === "started") this.#started(queue, jobId);
    if (type === "finished" || type === "abandoned" || type === "lost") {
      if (queue.running.delete(jobId)) queue.movedAt = this.#clock.now();
    }
    if (type === "lost") this.#harmed(jobId, "leaseNotRenewed", `${jobId} has lost its lease`);
    if (queue.plan.fetches === "hangs") return;
    if (type === "runError" || (type === "finished" && ["retry", "dead"].includes(event.verdict)))
      this.#harmed(jobId, "attemptFailed", `${jobId}: ${event.error?.message}`);
    if (type === "started" && event.attempt > 1)
      this.#harmed(jobId, "attemptFailed", `${jobId} starts again`);
    if (type === "settled" && event.verdict === "dead") this.#mails.delete(jobId);
  }

  /** Call every second. */
  checkWaits(): void {
    const now = this.#clock.now();
    for (const [id, { dueAt, ahead }] of this.#mails)
      if (now > this.#owedAt(dueAt) + this.#waitMs + ahead * EACH_MAIL_MS)
        this.#fail(
          "quickJobWaits",
          `${id} is due since ${dueAt}, behind ${ahead} mails, and has sent nothing`,
        );
    for (const { plan, waiting, running, movedAt } of this.#queues.values()) {
      // A queue with a running job may have its share of the connections.
      if (running.size >= (plan.fetches === "never" ? plan.concurrency : 1)) continue;
      for (const [id, dueAt] of waiting) {
        if (now <= Math.max(movedAt, this.#owedAt(dueAt)) + this.#waitMs) continue;
        const afterFault = isOccurrence(id) ? "scheduleStopped" : "queueForgotten";
        this.#fail(
          this.#hadFault ? afterFault : "queueStarved",
          `${id} is due since ${dueAt}, and ${plan.name} has a free slot since ${movedAt}`,
        );
      }
    }
  }

  get #hadFault(): boolean {
    return this.#clock.now() >= this.#faultAt;
  }

  /** Returns the time from which the wait of a job counts. */
  #owedAt(dueAt: number): number {
    if (!this.#hadFault) return dueAt;
    const { toMs = -Infinity } = this.#plan.brokerFault ?? {};
    // A drain that gave up could not release its jobs.
    return Math.max(dueAt, this.#recoveredAt, dueAt < toMs ? toMs + SETTINGS.leaseMs : 0);
  }

  #started(queue: QueueRecord, id: string): void {
    const now = this.#clock.now();
    this.starts += 1;
    queue.waiting.delete(id);
    queue.running.add(id);
    queue.movedAt = now;
    if (!isOccurrence(id)) return;
    for (const [other, dueAt] of queue.waiting) {
      if (!isOccurrence(other) || other > id) continue;
      queue.waiting.delete(other);
      // After a fault, one job may stand for all that were due by then.
      if (!this.#hadFault || dueAt > this.#recoveredAt + this.#waitMs) this.#fail("occurrenceMissed", other);
    }
  }

  /** Only a fault of the broker excuses harm, and only to jobs that came before its end. */
  #harmed(id: string, ...violation: Parameters<Fail>): void {
    if (!this.#hadFault || this.#plan.brokerFault === undefined || this.#afterFault.has(id))
      this.#fail(...violation);
  }

  #queue(name: string): QueueRecord {
    return this.#queues.get(name) as QueueRecord;
  }
}

function isOccurrence(id: string): boolean {
  return id.startsWith(`${SCHEDULE}@`);
}
