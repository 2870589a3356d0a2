/**
 * Checks that one drain of a backlog finishes what it starts. It sees only handlers and requests.
 *
 * A drain may assume more than these checks do, and keep reserves. They demand the least that the promise says.
 *
 * @module
 */
import type { SimBody } from "./handlers.ts";
import type { DrainView } from "./members.ts";
import type { RunRecord } from "./run_record.ts";
import type { World } from "./world.ts";

/** At least this many of a queue's last handler calls in the drain are recent. */
const RECENT_CALLS = 8;
/** An extreme job costs this many times as much as any other, and this share of the budget. */
const EXTREME = { factor: 3, share: 0.1 };
/** A drain that knows nothing of a queue must be ready for jobs with this many requests. */
const MUCH_REQUESTS = 5;
/** With this many requests, a drain has no reason to run a job alone. */
const AMPLE_REQUESTS = 1_000;
/** The time in which a drain can start a second job, in milliseconds. */
const SECOND_START_MS = 600;

interface Call {
  readonly queue: string;
  readonly records: readonly RunRecord[];
  readonly startedAt: number;
  /** The requests that it is going to make, and those of them that do not depend on its size. */
  readonly requests: number;
  readonly ofCall: number;
  /** True if it costs no more than the drain had to expect at its start. */
  readonly isForeseen: { readonly time: boolean; readonly requests: boolean };
}

export class StartChecks {
  readonly #world: World;
  readonly #drain: DrainView;
  readonly #calls: Call[] = [];
  readonly #succeeded: (Call & { readonly ms: number })[] = [];
  readonly #mayHaveMemo: boolean;
  readonly #hadReadyJobs: boolean;

  constructor(world: World, drain: DrainView) {
    this.#world = world;
    this.#drain = drain;
    const models = [...world.models.values()];
    this.#mayHaveMemo = !world.plan.lacks.includes("memo") && models.some(({ deliveries }) => deliveries > 0);
    this.#hadReadyJobs = models.some((model) => model.claimable(drain.bornAt));
  }

  started(queue: string, records: readonly RunRecord[]): void {
    const { plan, bornAt, fail } = this.#drain;
    const now = this.#world.base.now();
    const all = (records[0]?.batch ?? []).map(({ body }) => this.#world.planOf(body as SimBody).does);
    const ofCall = (all[0]?.kind === "fetches" && all[0].ofCall) || 0;
    const requests = ofCall + sum(all.map((does) => (does.kind === "fetches" ? does.requests : 0)));
    const ms = this.#expectedMs(queue, records.length);
    const isForeseen = {
      time: all.every((does) => does.kind === "works" && does.ms <= ms),
      requests: requests <= this.#expectedRequests({ queue, records, requests }),
    };
    this.#calls.push({ queue, records, startedAt: now, requests, ofCall, isForeseen });
    if (this.#calls.length === 1) return this.#watchSecondStart(queue);

    const leftMs = bornAt + plan.maxMs - now;
    if (leftMs < ms)
      fail("uncoveredStart", `started a job of ${queue} with ${leftMs} ms left; a recent one took ${ms}`);
    const running = this.#calls.filter((call) => call.records[0]?.running);
    const needed = sum(
      running.map((call) =>
        Math.max(0, this.#expectedRequests(call) - sum(call.records.map((one) => one.fetches))),
      ),
    );
    const left = (plan.maxRequests ?? Number.POSITIVE_INFINITY) - this.#drain.requests();
    if (left < Math.floor(needed))
      fail(
        "uncoveredStart",
        `started a job of ${queue} with ${left} requests left; ${running.length} calls may need ${needed}`,
      );
  }

  finished(records: readonly RunRecord[]): void {
    const call = this.#calls.findLast((one) => one.records[0] === records[0]);
    if (call === undefined || records[0]?.lacked !== undefined) return;
    this.#succeeded.push({ ...call, ms: this.#world.base.now() - call.startedAt });
  }

  drainEnded(): void {
    const { failedAt, fail } = this.#drain;
    if (failedAt.length > 0) return;
    if (this.#hadReadyJobs && this.#calls.length === 0) fail("noFirstJob", "started no job");
    // Jobs share the requests, so one surprise can cut any of them short.
    const hadSurprise = this.#calls.some(({ isForeseen }) => !isForeseen.requests);
    for (const { records, isForeseen, startedAt } of this.#calls) {
      const { wasCutShort, lacked, batch } = records[0] as RunRecord;
      if (wasCutShort && (lacked === "time" ? isForeseen.time : !hadSurprise))
        fail("cutShort", `started ${batch.map(({ id }) => id)} at ${startedAt}, and ran out of ${lacked}`);
    }
  }

  #watchSecondStart(queue: string): void {
    const { base, plan, models, cutShort } = this.#world;
    const { maxRequests = AMPLE_REQUESTS } = this.#drain.plan;
    // The first claim of a queue of batches may fill only one slot.
    const hasOneSlot = plan.queues.some(({ concurrency, batchSize }) => concurrency === 1 || batchSize > 1);
    if (
      maxRequests < AMPLE_REQUESTS ||
      hasOneSlot ||
      cutShort > 0 ||
      !models.get(queue)?.claimable(base.now())
    )
      return;
    base.setTimer(SECOND_START_MS, () => {
      if (this.#calls.length === 1 && this.#drain.failedAt.length === 0)
        this.#drain.fail("aloneInVain", `has started no second job of ${queue}`);
    });
  }

  #recent(queue: string) {
    return this.#succeeded.filter((call) => call.queue === queue).slice(-RECENT_CALLS);
  }

  /** Leaves out a lone extreme cost, if the drain knows another to compare it with. */
  #costliest(costs: readonly number[], budget = Number.POSITIVE_INFINITY): number {
    const [most = 0, second = this.#mayHaveMemo ? 0 : most] = costs.toSorted((a, b) => b - a);
    return most > EXTREME.factor * second && most > EXTREME.share * budget ? second : most;
  }

  /** A smaller batch may be quicker, and a larger one need not be slower. */
  #expectedMs(queue: string, jobs: number): number {
    const times = this.#recent(queue).map(({ ms, records }) => ms * Math.min(1, jobs / records.length));
    return this.#costliest(times, this.#drain.plan.maxMs);
  }

  #expectedRequests({ queue, records, requests }: Pick<Call, "queue" | "records" | "requests">): number {
    const recent = this.#recent(queue);
    if (recent.length === 0)
      return this.#mayHaveMemo ? 0 : Math.min(requests, MUCH_REQUESTS * records.length);
    const perJob = recent.map((call) => (call.requests - call.ofCall) / call.records.length);
    const ofCall = Math.max(...recent.map((call) => call.ofCall));
    return ofCall + this.#costliest(perJob, this.#drain.plan.maxRequests) * records.length;
  }
}

function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, one) => total + one, 0);
}
