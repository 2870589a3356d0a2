/**
 * The model's view of a queue's rules: its limits, and the order and the turns of its keys.
 *
 * @module
 */
import type { QueueRules, Rate } from "../../../src/broker.ts";
import type { JobView, LeaseView } from "./model_views.ts";
import type { Fail } from "./violation.ts";

/** Adapters may make periods this much longer, and round them to whole milliseconds. */
const LONGER = 1.03;
const ROUNDING_MS = 3;

/** The jobs of a key at some time. */
interface Key {
  /** How many are held. */
  held: number;
  /** With `ordered`: true if one waits for its retry, so that the others wait too. */
  waitsForRetry: boolean;
}

/** The turns that a key had. */
interface KeyTurns {
  /** When its jobs were delivered, oldest first. */
  readonly at: number[];
  /** The places of the last claim that brought one, and of the one before. */
  place: number;
  placeBefore: number;
  /** When the key's rate allows the next job, at the latest. */
  readyAt: number;
}

export class RulesModel {
  /** Jobs that were cancelled while held. They count as held until their verdict or their lease's end. */
  readonly stopping = new Set<JobView>();
  readonly #rules: QueueRules;
  readonly #jobs: ReadonlyMap<string, JobView>;
  readonly #fail: Fail;
  /** When jobs were delivered, oldest first. */
  readonly #deliveredAt: number[] = [];
  readonly #turns = new Map<string, KeyTurns>();

  constructor(rules: QueueRules, jobs: ReadonlyMap<string, JobView>, fail: Fail) {
    this.#rules = rules;
    this.#jobs = jobs;
    this.#fail = fail;
  }

  /** True if nothing but the jobs' states decides what can be claimed. */
  get isEmpty(): boolean {
    return Object.values(this.#rules).every((rule) => rule === undefined);
  }

  /**
   * Returns a job's place if it goes to the end of the queue now. It may have to wait for others of its key.
   */
  latestPlace(job: JobView, place: number): number {
    const { key } = job;
    if (key === undefined) return place;
    if (this.#rules.perKey?.rate !== undefined) return Number.POSITIVE_INFINITY;
    for (const other of this.stopping) if (other.key === key) return Number.POSITIVE_INFINITY;
    for (const other of this.#jobs.values()) {
      if (other !== job && other.key === key && isOpen(other)) return Number.POSITIVE_INFINITY;
    }
    return place;
  }

  /** True if a job keeps its turn while it waits for a retry. */
  keepsTurn({ key }: JobView): boolean {
    return key !== undefined && this.#rules.perKey?.ordered === true;
  }

  /** Checks the jobs that a claim has just taken. */
  delivered(taken: readonly JobView[], place: number, now: number): void {
    const { running = Number.POSITIVE_INFINITY, rate } = this.#rules;
    const held = [...this.#jobs.values()].filter(({ state }) => state === "held").concat(...this.stopping);
    if (taken.length > 0 && held.length > running)
      this.#fail("tooManyRunAtOnce", `${held.length} jobs are held; ${running} is the limit`);
    for (const _ of taken) this.#deliveredAt.push(now);
    if (taken.length > 0) this.#checkRate("the queue", rate, this.#deliveredAt, now, 0);
    for (const job of taken) if (job.key !== undefined) this.#keyDelivered(job, job.key, held, place, now);
  }

  /**
   * Returns the jobs that a claim finds at this time, if nothing happens until then.
   *
   * @param isSure false to include jobs that an adapter may hold back a little longer.
   */
  claimable(now: number, isSure = true): JobView[] {
    const { running = Number.POSITIVE_INFINITY, rate, perKey = {} } = this.#rules;
    const keys = new Map<string, Key>();
    const ready: JobView[] = [];
    let held = 0;
    for (const job of [...this.#jobs.values(), ...this.stopping]) {
      const isHeld =
        (job.state === "held" || job.state === "cancelled") && (job.lease as LeaseView).deadline > now;
      if (isHeld) held += 1;
      else if (isOpen(job) && (job.state !== "delayed" || job.dueAt <= now)) ready.push(job);
      if (job.key === undefined) continue;
      const key = keys.get(job.key) ?? { held: 0, waitsForRetry: false };
      keys.set(job.key, key);
      if (isHeld) key.held += 1;
      if (job.state === "delayed" && job.dueAt > now && job.isReturned) key.waitsForRetry = true;
    }
    if (held >= running || !hasRoom(rate, this.#deliveredAt, now, isSure)) return [];
    const most = perKey.ordered ? 1 : (perKey.running ?? Number.POSITIVE_INFINITY);
    return ready.filter(({ key: name }) => {
      if (name === undefined) return true;
      const key = keys.get(name) as Key;
      if (key.held >= most || key.waitsForRetry) return false;
      return !isSure || (this.#turns.get(name)?.readyAt ?? 0) <= now;
    });
  }

  /** Returns the times at which the rules may allow more jobs. */
  *changes(): Iterable<number> {
    const { rate } = this.#rules;
    if (rate !== undefined) for (const at of this.#deliveredAt.slice(-rate.jobs)) yield endOf(rate, at);
    for (const { readyAt } of this.#turns.values()) yield readyAt;
  }

  #keyDelivered(job: JobView, key: string, held: readonly JobView[], place: number, now: number): void {
    const { running = Number.POSITIVE_INFINITY, rate, ordered } = this.#rules.perKey ?? {};
    const most = ordered ? 1 : running;
    const beside = held.filter((other) => other.key === key).length;
    if (beside > most)
      this.#fail("tooManyRunAtOnce", `${beside} jobs of key ${key} are held; ${most} is the limit`);
    if (ordered) {
      for (const other of this.#jobs.values()) {
        if (other.key !== key || !isOpen(other) || !(other.line.to < job.line.from)) continue;
        this.#fail(
          "keyOrder",
          `job ${job.id} of key ${key} came before ${other.id}, which is ${other.state}`,
        );
      }
    }
    // It was ready before this claim, or became ready during it.
    job.latest = Math.min(job.latest, place);
    const turns = this.#turns.get(key) ?? { at: [], place: 0, placeBefore: 0, readyAt: 0 };
    this.#turns.set(key, turns);
    if (rate !== undefined) {
      const each = { jobs: 1, perMs: rate.perMs / rate.jobs };
      turns.readyAt = endOf(each, Math.max(turns.readyAt, now));
    }
    if (job.isReturned) return;
    // A claim does not tell which of its jobs came first, because they are sorted by level.
    if (turns.place < place) turns.placeBefore = turns.place;
    turns.place = place;
    // Only one job of a key is ready at a time, so this one was not while the last one was.
    job.earliest = Math.max(job.earliest, turns.placeBefore);
    turns.at.push(now);
    // Each turn may be rounded.
    if (rate !== undefined) this.#checkRate(`key ${key}`, rate, turns.at, now, rate.jobs);
  }

  #checkRate(whose: string, rate: Rate | undefined, times: readonly number[], now: number, slackMs: number) {
    if (rate === undefined) return;
    const count = times.filter((at) => at > now - rate.perMs + slackMs).length;
    if (count <= rate.jobs) return;
    this.#fail("tooManyInPeriod", `${whose} had ${count} deliveries in ${rate.perMs} ms, not ${rate.jobs}`);
  }
}

/** Returns until when a delivery counts, at the latest. */
function endOf({ perMs }: Rate, at: number): number {
  return Math.ceil(at + perMs * LONGER) + ROUNDING_MS;
}

function hasRoom(rate: Rate | undefined, times: readonly number[], now: number, isSure: boolean): boolean {
  if (rate === undefined) return true;
  const counts = (at: number) => (isSure ? endOf(rate, at) : at + rate.perMs) > now;
  return times.slice(-rate.jobs).filter(counts).length < rate.jobs;
}

function isOpen({ state }: JobView): boolean {
  return state === "ready" || state === "delayed" || state === "held";
}
