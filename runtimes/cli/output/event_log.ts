/**
 * Logs a worker's progress: totals, and each job and claim at the level debug. The core logs the failures.
 *
 * @module
 */

import { BrokerRefusedError } from "../../../src/errors.ts";
import type { LogSink } from "../../../src/log.ts";
import { logIn } from "../../../src/partitions/definition.ts";
import type { Platform } from "../../../src/platform.ts";
import type { EddyEvent } from "../../../src/worker/events.ts";
import { JobTotals } from "./job_totals.ts";

const FIELD = { ack: "acked", retry: "retried", dead: "dead", release: "released" } as const;

/** Logs a worker's events. */
export class EventLog {
  readonly #log: LogSink;
  readonly #totals: JobTotals;
  readonly #platform: Pick<Platform, "now" | "setTimer">;
  readonly #partitions = new Map<string, EventLog>();
  #loggedRefusal = false;

  constructor(platform: Pick<Platform, "now" | "setTimer">, log: LogSink) {
    this.#platform = platform;
    this.#log = log;
    this.#totals = new JobTotals(platform, log);
  }

  /** Returns a new log for a partition's worker. Its lines name the partition. */
  in(partition: string): EventLog {
    const own = new EventLog(this.#platform, logIn(partition, this.#log));
    this.#partitions.set(partition, own);
    return own;
  }

  /** Returns the last line after a second signal: how many jobs the process still holds. */
  heldBehind(): string {
    const held = [this, ...this.#partitions.values()].reduce((sum, one) => sum + one.#totals.held, 0);
    if (held === 0) return "Ended at once. No job was running";
    return held === 1
      ? "Ended at once. 1 job runs again when its lease expires"
      : `Ended at once. ${held} jobs run again when their leases expire`;
  }

  /** True if the log says that the broker refuses the worker. */
  get loggedRefusal(): boolean {
    return this.#loggedRefusal;
  }

  readonly listener = (event: EddyEvent): void => {
    switch (event.type) {
      case "claimed":
        this.#totals.claimed(event);
        this.#log("debug", "claimed", {
          queue: event.queue,
          asked: event.asked,
          got: event.got,
          ...(event.nextDueMs !== undefined && { nextDueMs: Math.ceil(event.nextDueMs) }),
          lease: event.leaseId,
        });
        return;
      case "started":
        this.#log("debug", "started", { queue: event.queue, job: event.jobId, attempt: event.attempt });
        return;
      case "finished":
        this.#finished(event);
        return;
      case "settled":
        this.#totals.settled(event.queue, event.isCancelled ? "cancelled" : FIELD[event.verdict]);
        return;
      case "lost":
        this.#totals.lost(event.queue);
        return;
      case "renewed":
        this.#log("debug", "renewed", { queue: event.queue, leases: event.leaseIds.length });
        return;
      case "brokerError":
        this.#loggedRefusal ||= event.error instanceof BrokerRefusedError;
        return;
      case "refused":
        this.#loggedRefusal = true;
        return;
      case "idle":
        this.#log("debug", "idle", { queue: event.queue, nextLookMs: event.nextLookMs });
        return;
      case "woken":
        this.#log("debug", "woken", { queue: event.queue });
        return;
      case "stopping":
        this.#log("info", "Stopping: running jobs may finish, no new ones start", {
          running: event.running,
          graceMs: Math.round(event.graceMs),
          // The log has the reason already.
          reason: this.#loggedRefusal ? "the broker refused the worker" : event.reason,
        });
        return;
      case "stopped":
        this.close();
        this.#log("info", "Stopped", {});
        return;
    }
  };

  /** Logs what is not logged yet. May be called twice. */
  close(): void {
    for (const one of [this, ...this.#partitions.values()]) one.#totals.close();
  }

  #finished(event: EddyEvent & { type: "finished" }): void {
    const { queue, jobId: job, attempt, ranMs, verdict } = event;
    const fields = { queue, job, attempt, ms: Math.round(ranMs) };
    if (verdict === "ack") this.#log("debug", "done", fields);
    else if (event.waiting) this.#log("debug", "waiting", fields);
    // A job that needs longer than each run would come back forever, and nobody would know.
    else if (verdict === "release") this.#log("info", "Interrupted a job, which runs again later", fields);
  }
}
