/**
 * Checks that one drain of a backlog outlasts a short outage, gives up in a long one, and never idles.
 *
 * @module
 */
import { SHORT_OUTAGE_MS } from "./generate_backlogs.ts";
import type { DrainView } from "./members.ts";
import type { RunRecord } from "./run_record.ts";
import type { World } from "./world.ts";

/** The longest time without a handler, and the longest pause after a failed request, in milliseconds. */
const MAX_IDLE_MS = 2_000;
const MAX_BACKOFF_MS = 10_000;
/** The most requests of one queue that may fail during a short outage. */
const MAX_TRIES = 30;
/** A broker has stayed away if its requests have failed for this long, in milliseconds. */
const AWAY_MS = 10_000;
/** A drain may give up a lease or its handlers this long before their time ends, in milliseconds. */
const MARGIN_MS = 5_000;

export class OutageChecks {
  readonly #world: World;
  readonly #drain: DrainView;
  /** True if the broker stays away from one of the world's drains. */
  readonly #hasLongOutage: boolean;
  readonly #records: RunRecord[] = [];
  #busyAt: number;
  #hasEnded = false;

  constructor(world: World, drain: DrainView) {
    this.#world = world;
    this.#drain = drain;
    this.#busyAt = drain.bornAt;
    this.#hasLongOutage = world.plan.faults.some(
      ({ nth, fromMs, toMs }) => nth === undefined && toMs - fromMs > SHORT_OUTAGE_MS,
    );
    this.#watchIdling();
  }

  started(_queue: string, records: readonly RunRecord[]): void {
    this.#records.push(...records);
    const charged = records[0]?.batch.find(({ attempt }) => attempt > 1);
    if (charged !== undefined && !this.#hasLongOutage)
      this.#drain.fail("attemptLost", `started job ${charged.id} as attempt ${charged.attempt}`);
  }

  finished([record]: readonly RunRecord[]): void {
    this.#busyAt = this.#world.base.now();
    if (record?.seenAbort !== undefined && !this.#hasEnded) this.#checkInterruption(record);
  }

  /** @param hasThrown True if it ended without a report. */
  drainEnded(hasThrown: boolean): void {
    const { failedAt, plan, fail } = this.#drain;
    this.#hasEnded = true;
    const [first = 0] = failedAt;
    const forMs = (failedAt.at(-1) ?? 0) - first;
    const failures = `${failedAt.length} failed requests in ${forMs} ms`;
    if (hasThrown && !(this.#hasLongOutage && failedAt.length > 0)) fail("gaveUp", `threw after ${failures}`);
    if (!hasThrown && forMs >= AWAY_MS) fail("silentOutage", `reported no error after ${failures}`);
    if (failedAt.filter((at) => at <= first + SHORT_OUTAGE_MS).length > MAX_TRIES * plan.queues.length)
      fail("noBackoff", `had ${failures}`);
    for (const record of this.#records) if (record.outcome === undefined) this.#checkInterruption(record);
  }

  /** Only the end of the budget or of its lease may interrupt a handler. */
  #checkInterruption({ lacked, batch: [job] }: RunRecord): void {
    if (job === undefined || lacked !== undefined) return;
    const { bornAt, plan, fail } = this.#drain;
    const { models, base } = this.#world;
    const deadline = models.get(job.queue)?.leases.get(job.leaseId)?.deadline ?? 0;
    if (base.now() < Math.min(deadline, bornAt + plan.maxMs) - MARGIN_MS)
      fail("droppedHandler", `gave up job ${job.id}, whose lease lasts until ${deadline}`);
  }

  #watchIdling(): void {
    if (this.#hasEnded) return;
    const { base } = this.#world;
    const now = base.now();
    if (this.#records.some(({ running }) => running) || this.#hasJobToWaitFor) this.#busyAt = now;
    const retriesAt = (this.#drain.failedAt.at(-1) ?? Number.NEGATIVE_INFINITY) + MAX_BACKOFF_MS;
    if (now > Math.max(this.#busyAt, retriesAt) + MAX_IDLE_MS)
      return this.#drain.fail("idling", `has had no job to run or to wait for since ${this.#busyAt}`);
    base.setTimer(MAX_IDLE_MS / 2, () => this.#watchIdling());
  }

  /** True if a job is going to be due, or an earlier drain's lease is going to expire. */
  get #hasJobToWaitFor(): boolean {
    const now = this.#world.base.now();
    return [...this.#world.models.values()].some((model) => {
      const own = model.heldBy(this.#drain.label, now);
      return [...model.jobs.values()].some((job) =>
        job.state === "delayed" ? job.dueAt > now : job.state === "held" && !own.includes(job),
      );
    });
  }
}
