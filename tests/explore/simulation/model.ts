/**
 * An independent model of the broker. It sees each request and calculates what the contract requires, with
 * its own jobs, leases and deadlines, and compares each result. It knows no adapter.
 *
 * @module
 */

import type {
  ClaimReply,
  ClaimRequest,
  Delivery,
  Enqueued,
  FollowUp,
  JobState,
  NewJob,
  QueueRules,
  RenewResult,
  Settlement,
  SettleResult,
} from "../../../src/broker.ts";
import { MEMBER_HEADER } from "../../../src/broker.ts";
import { fromSavedFollowUp } from "../../../src/job/saved.ts";
import { checkLevels, checkOrder } from "./model_order.ts";
import { RulesModel } from "./model_rules.ts";
import { checkDelivery, checkNextDue, type JobView, type LeaseView } from "./model_views.ts";
import type { Fail } from "./violation.ts";

/** How long an ended lease's id must be remembered, in milliseconds. Later the adapter may forget it. */
const REMEMBERED_MS = 60_000;

const LEVELS = ["high", "normal", "low"];

export class QueueModel {
  readonly name: string;
  readonly jobs = new Map<string, JobView>();
  readonly leases = new Map<string, LeaseView>();
  readonly #leaseMs: number;
  readonly #dedupeWindowMs: number;
  readonly #fail: Fail;
  /** The models of all queues. */
  readonly #models: ReadonlyMap<string, QueueModel>;
  readonly #enqueues = new Map<string, number>();
  /** When each job was acked or became a dead letter. */
  readonly #endedAt = new Map<string, number>();
  readonly #passedOver: [number, number, number] = [0, 0, 0];
  readonly #waiters = new Set<() => void>();
  readonly #dead = new Set<JobView>();
  readonly #rules: RulesModel;
  /** The jobs that were replaced by others with their id. */
  readonly #replaced = new Set<string>();
  /** `Infinity` until the queue is resumed. */
  pausedUntil = 0;
  #place = 0;
  /** How many jobs of each group are acked. The model of the last job's queue counts them. */
  readonly #groups = new Map<string, number>();
  /** The last job of each stored group, by the header of its members. */
  readonly #pending = new Map<string | undefined, FollowUp>();
  /** The jobs that groups have added during the present request. */
  readonly #afterGroups: JobView[] = [];
  /** Jobs that were cancelled. They are not in `jobs`. */
  readonly cancelled: JobView[] = [];
  /** Jobs that still have to run. */
  open = 0;
  deliveries = 0;
  /** The ids of which `onError` has heard that their handler succeeded too late. */
  readonly reportedSuccesses = new Set<string>();
  /** True if a worker may delete a dead letter now. */
  mayDelete: () => boolean = () => false;
  /** How often each event happened. */
  readonly tally = new Map<string, number>();

  constructor(
    name: string,
    leaseMs: number,
    dedupeWindowMs: number,
    fail: Fail,
    models: ReadonlyMap<string, QueueModel>,
    rules: QueueRules = {},
  ) {
    this.name = name;
    this.#leaseMs = leaseMs;
    this.#dedupeWindowMs = dedupeWindowMs;
    this.#fail = fail;
    this.#models = models;
    this.#rules = new RulesModel(rules, this.jobs, fail);
  }

  /** When the queue is idle without jobs. A killed worker's cancelled job keeps its turn until its lease ends. */
  get idleFrom(): number {
    const stopping = [...this.leases.values()].filter(
      ({ over, slots }) => !over && slots.values().some(({ job }) => this.#rules.stopping.has(job)),
    );
    return Math.max(
      this.pausedUntil,
      ...(this.#rules.isEmpty ? [] : stopping).map(({ deadline }) => deadline),
    );
  }

  /** Calls back once after the next change. Returns a function that cancels this. */
  onceChanged(fn: () => void): () => void {
    this.#waiters.add(fn);
    return () => this.#waiters.delete(fn);
  }

  /** Returns the jobs that a machine holds, according to the broker's clock. */
  *heldBy(holder: string, now: number): Iterable<JobView> {
    for (const lease of this.leases.values()) {
      if (lease.over || lease.holder !== holder || lease.deadline <= now) continue;
      for (const slot of lease.slots.values()) if (slot.state === "held") yield slot.job;
    }
  }

  /**
   * Returns when a claim finds a job, at the latest, if nothing happens until then. A pause without an end
   * does not count.
   */
  nextClaimableAt(now: number): number {
    if (this.claimable(now)) return now;
    const endsItself = this.pausedUntil > now && this.pausedUntil < Number.POSITIVE_INFINITY;
    if (this.#rules.isEmpty && !endsItself) return this.#nextChangeAt();
    const times = new Set([this.pausedUntil, ...this.#rules.changes()]);
    for (const job of this.jobs.values()) if (job.state === "delayed") times.add(job.dueAt);
    for (const lease of this.leases.values()) if (!lease.over) times.add(lease.deadline);
    const later = [...times].filter((at) => at > now && at < Number.POSITIVE_INFINITY);
    return later.sort((a, b) => a - b).find((at) => this.claimable(at)) ?? Number.POSITIVE_INFINITY;
  }

  /** Returns when the next delayed job is due or the next lease expires. */
  #nextChangeAt(): number {
    let next = Number.POSITIVE_INFINITY;
    for (const job of this.jobs.values()) if (job.state === "delayed") next = Math.min(next, job.dueAt);
    for (const lease of this.leases.values()) {
      if (!lease.over && holdsJobs(lease)) next = Math.min(next, lease.deadline);
    }
    return next;
  }

  /** True if a claim would return jobs. */
  claimable(now: number): boolean {
    if (this.pausedUntil > now) return false;
    if (!this.#rules.isEmpty) return this.#rules.claimable(now).length > 0;
    for (const job of this.jobs.values()) if (this.#canBeClaimed(job, now)) return true;
    return false;
  }

  enqueued(requestId: string, jobs: readonly NewJob[], answers: readonly Enqueued[], now: number): void {
    this.#joinEarliest(now);
    const again = (this.#enqueues.get(requestId) ?? Number.NEGATIVE_INFINITY) > now;
    this.#enqueues.set(
      requestId,
      again ? (this.#enqueues.get(requestId) as number) : now + this.#dedupeWindowMs,
    );
    if (answers.length !== jobs.length) {
      this.#fail("wrongAnswer", `enqueue of ${jobs.length} jobs was answered with ${answers.length} results`);
    }
    if (again) return this.#count("enqueuedAgain");
    jobs.forEach((job, index) => {
      const isOfOtherKey = ([, { key }]: [string, JobView]): boolean =>
        key !== undefined && job.key !== undefined && key !== job.key;
      if (job.unique === "latest" && !this.#waiting(job.id).some(isOfOtherKey)) this.#replace(job.id);
      const duplicate = answers[index]?.duplicate === true;
      const endedAt = this.#endedAt.get(job.id) ?? Number.POSITIVE_INFINITY;
      const known =
        job.unique === undefined
          ? this.jobs.has(job.id) && endedAt + this.#dedupeWindowMs > now
          : this.#waiting(job.id).length > 0;
      if (duplicate !== (job.dedupe && known)) {
        this.#fail(
          "duplicate",
          `job ${job.id} was ${duplicate ? "refused as a duplicate" : "accepted again"}`,
        );
      }
      if (duplicate) this.#count("duplicate");
      else this.#accept(job, now);
    });
    this.#changed();
  }

  claimed(holder: string, request: ClaimRequest, reply: ClaimReply, now: number): void {
    this.#joinEarliest(now);
    const { deliveries } = reply;
    if (deliveries.length > request.max) {
      this.#fail("wrongAnswer", `a claim of ${request.max} was answered with ${deliveries.length}`);
    }
    const known = this.leases.get(request.leaseId);
    // A lease that ended long ago may be forgotten. Then its claim counts as a new one.
    const forgotten = known?.over === true && now - known.endedAt >= REMEMBERED_MS && deliveries.length > 0;
    if (known !== undefined && !forgotten) this.#claimedAgain(known, deliveries, now);
    else this.#claimedNew(holder, request, deliveries, now);
    checkNextDue(request, reply, now, this.nextClaimableAt(now), this.#fail);
    if (deliveries.length < request.max && reply.nextDueMs === 0 && known === undefined)
      this.#checkReady(now);
    this.#changed();
  }

  /** A short claim reported a ready job. */
  #checkReady(now: number): void {
    if (this.pausedUntil <= now && this.#rules.claimable(now, false).length > 0) return;
    this.#fail("wrongAnswer", "a claim was told that a job is ready, and none may run");
  }

  settled(settlements: readonly Settlement[], results: readonly SettleResult[], now: number): void {
    this.#joinEarliest(now);
    for (const [index, settlement] of settlements.entries()) this.#settled(settlement, results[index], now);
    // An engine may end groups after the other verdicts of the request.
    for (const model of this.#models.values())
      for (const job of model.#afterGroups.splice(0)) job.latest = Math.max(job.latest, model.#place);
    this.#changed();
  }

  /** A job was to be cancelled, and the broker said that it was in this state. */
  cancelledOne(id: string, state: JobState | undefined, now: number): void {
    this.#joinEarliest(now);
    const job = this.jobs.get(id);
    const expected = job?.state === "delayed" && job.dueAt <= now ? "ready" : job?.state;
    if (job === undefined || expected === "acked") {
      if (state !== undefined && state !== "done") {
        this.#fail("wrongAnswer", `cancelling job ${id} was answered ${state}; it is ${expected}`);
      }
      return;
    }
    // A job that waits for its key's rate may be reported as delayed.
    const isRight =
      state === expected || (state === "delayed" && expected === "ready" && job.key !== undefined);
    if (!isRight) this.#fail("wrongAnswer", `cancelling job ${id} was answered ${state}; it is ${expected}`);
    this.#count(job.state === "held" ? "cancelledHeld" : "cancelled");
    if (job.state !== "dead") this.open -= 1;
    if (job.state === "held") {
      for (const slot of (job.lease as LeaseView).slots.values())
        if (slot.job === job) slot.state = "cancelled";
      this.#rules.stopping.add(job);
    }
    job.state = "cancelled";
    this.#dead.delete(job);
    // Its id is free at once.
    this.#endedAt.delete(id);
    this.jobs.delete(id);
    this.cancelled.push(job);
    this.#changed();
  }

  /** The dead letters that are stored, oldest first. */
  get deadLetters(): JobView[] {
    return [...this.#dead];
  }

  /**
   * A dead letter was to be deleted.
   *
   * @param wasThere the broker's reply.
   */
  deletedDead(id: string, wasThere: boolean): void {
    const job = this.deadLetters.find((one) => one.id === id);
    if (wasThere !== (job !== undefined))
      this.#fail("wrongAnswer", `deleting dead letter ${id} was answered ${wasThere}`);
    if (job === undefined) return;
    if (!this.mayDelete())
      this.#fail("deletedUnjustly", `job ${id} was deleted as one of ${this.#dead.size} dead letters`);
    this.#dead.delete(job);
    this.#count("deletedDead");
  }

  /** A delayed job was made due, or a dead letter was redriven. The broker said that it was in this state. */
  ranNow(id: string, state: JobState | undefined, now: number): void {
    const dead = state === "dead" ? this.deadLetters.find((one) => one.id === id) : undefined;
    if (dead && !dead.succeededIn) this.#fail("deletedUnjustly", `job ${id} was redriven without a success`);
    this.#joinEarliest(now);
    if (dead) return this.#revive(dead);
    for (const [, job] of this.#waiting(id))
      if (job.state === "delayed") job.dueAt = Math.min(job.dueAt, now);
    this.#joinEarliest(now);
    this.#changed();
  }

  /** True if a job with this id was accepted at any time. */
  knows(id: string): boolean {
    if (this.jobs.has(id) || this.cancelled.some((job) => job.id === id)) return true;
    return [...this.jobs.values()].some((job) => job.id === id);
  }

  /** Claims return nothing until then, or until the queue is resumed. */
  paused(until: number): void {
    this.pausedUntil = Math.max(this.pausedUntil, until);
    this.#count(until === Number.POSITIVE_INFINITY ? "paused" : "pausedForATime");
    this.#changed();
  }

  resumed(): void {
    this.pausedUntil = 0;
    this.#count("resumed");
    this.#changed();
  }

  /** All dead letters were requeued at the end, with no attempt used. */
  redriven(count: number): void {
    const dead = this.deadLetters;
    for (const job of dead) this.#revive(job);
    if (count !== dead.length)
      this.#fail("wrongAnswer", `redrive was answered ${count} for ${dead.length} dead letters`);
  }

  #revive(job: JobView): void {
    this.#dead.delete(job);
    this.#count("redriven");
    this.#place += 1;
    job.state = "ready";
    this.#endedAt.delete(job.id);
    job.charged = 0;
    job.suspect = false;
    job.reason = undefined;
    job.line = { from: this.#place, to: this.#place };
    this.#joins(job);
    this.open += 1;
    this.#changed();
  }

  renewed(leaseIds: readonly string[], results: readonly RenewResult[], now: number): void {
    leaseIds.forEach((id, index) => {
      const lease = this.leases.get(id);
      const held = lease !== undefined && !lease.over;
      const all = held ? [...lease.slots.values()].filter(({ state }) => state === "cancelled") : [];
      // An engine may go on reporting a cancelled job after its verdict.
      const [expected, orElse] = [all.filter(({ job }) => this.#rules.stopping.has(job)), all].map((slots) =>
        shown(!held ? "lost" : slots.length === 0 ? "held" : { cancelled: slots.map(({ job }) => job.id) }),
      );
      const result = shown(results[index]);
      if (result !== expected && result !== orElse)
        this.#fail("wrongAnswer", `renewing lease ${id} was answered ${result}; ${expected} is right`);
      this.#count(held ? "renewed" : "renewedInVain");
      if (held) lease.deadline = now + this.#leaseMs;
    });
  }

  abandoned(leaseIds: readonly string[], now: number): void {
    this.#joinEarliest(now);
    for (const id of leaseIds) {
      const lease = this.leases.get(id);
      if (lease === undefined) this.#bar(id, now);
      else if (!lease.over) {
        for (const slot of lease.slots.values()) {
          if (slot.state !== "held") continue;
          slot.state = "lost";
          this.#giveBack(slot.job);
        }
        this.#end(lease, now);
      }
    }
    this.#changed();
  }

  #count(what: string): void {
    this.tally.set(what, (this.tally.get(what) ?? 0) + 1);
  }

  #changed(): void {
    const waiters = [...this.#waiters];
    this.#waiters.clear();
    for (const fn of waiters) fn();
  }

  #accept(job: NewJob, now: number): void {
    const name = job.unique === undefined ? job.id : nameOf(job);
    if (this.jobs.has(name)) this.#fail("duplicate", `job ${job.id} was accepted twice`);
    this.#place += 1;
    const delayed = job.delayMs > 0;
    const place = delayed ? Number.NaN : this.#place;
    const view: JobView = {
      id: job.id,
      body: job.body,
      saved: job.saved,
      level: LEVELS.indexOf(job.priority),
      state: delayed ? "delayed" : "ready",
      charged: 0,
      suspect: false,
      dueAt: now + job.delayMs,
      earliest: place,
      latest: place,
      key: job.key,
      unique: job.unique,
      line: { from: place, to: place },
      isReturned: false,
      lease: undefined,
      reason: undefined,
    };
    this.jobs.set(name, view);
    if (!delayed) this.#joins(view);
    this.open += 1;
  }

  /** A job goes to the end of the queue, or to the line of its key. */
  #joins(job: JobView): void {
    job.isReturned = false;
    job.earliest = this.#place;
    job.latest = this.#rules.latestPlace(job, this.#place);
  }

  /** Returns the jobs with this id that wait or are delayed. */
  #waiting(id: string): [name: string, job: JobView][] {
    return [...this.jobs].filter(
      ([, job]) => job.id === id && (job.state === "ready" || job.state === "delayed"),
    );
  }

  #replace(id: string): void {
    for (const [name] of this.#waiting(id)) {
      this.jobs.delete(name);
      this.#replaced.add(name);
      this.#count("replaced");
      this.open -= 1;
    }
  }

  /** Returns the job of a delivery. Several jobs can have a unique id, with different bodies. */
  #jobOf(one: Pick<Delivery, "id" | "body">): JobView | undefined {
    return this.jobs.get(one.id) ?? this.jobs.get(nameOf(one));
  }

  /** A claim with a known lease returns the same deliveries while it is held, and none afterwards. */
  #claimedAgain(lease: LeaseView, deliveries: readonly Delivery[], now: number): void {
    this.#count(lease.over ? "claimedAfterEnd" : "claimedAgain");
    if (lease.over) {
      if (deliveries.length > 0) {
        this.#fail(
          "wrongAnswer",
          `a copy of claim ${lease.id}, which is over, took ${deliveries.length} jobs`,
        );
      }
      return;
    }
    const held = [...lease.slots].filter(([, slot]) => slot.state === "held");
    const same =
      held.length === deliveries.length &&
      held.every(([token, slot]) => deliveries.some((one) => one.token === token && one.id === slot.job.id));
    if (!same) {
      this.#fail(
        "wrongAnswer",
        `claim ${lease.id}, sent again, was answered with ${deliveries.length} jobs; it holds ${held.length}`,
      );
    }
    for (const one of deliveries) checkDelivery(one, this.#jobOf(one), 0, this.#fail);
    lease.deadline = now + this.#leaseMs;
  }

  #claimedNew(holder: string, request: ClaimRequest, deliveries: readonly Delivery[], now: number): void {
    const isPaused = this.pausedUntil > now;
    if (!isPaused) {
      this.#takeBack(now);
      this.#joinLatest(now);
    }
    const could = isPaused ? [] : [...this.jobs.values()].filter((job) => this.#canBeClaimed(job, now));
    if (isPaused && deliveries.length > 0) {
      this.#fail("wrongAnswer", `a claim of a paused queue brought ${deliveries.length} jobs`);
    }
    const lease: LeaseView = {
      id: request.leaseId,
      holder,
      slots: new Map(),
      deadline: now + this.#leaseMs,
      over: deliveries.length === 0,
      endedAt: now,
    };
    this.leases.set(lease.id, lease);
    for (const one of deliveries) this.#deliver(lease, one, now);
    const taken = deliveries.map((one) => this.#jobOf(one)).filter((job) => job !== undefined);
    const left = could.filter((job) => !taken.includes(job));
    this.#rules.delivered(taken, this.#place, now);
    const allowed = this.#rules.isEmpty || isPaused ? left : this.#rules.claimable(now);
    if (deliveries.length < request.max && allowed.length > 0) {
      this.#fail(
        "stranded",
        `claim ${lease.id} of ${request.max} brought ${deliveries.length} and left ${allowed[0]?.id}`,
      );
    }
    checkOrder(taken, left, this.#fail);
    checkLevels(taken, left, this.#passedOver, this.#fail);
  }

  #deliver(lease: LeaseView, one: Delivery, now: number): void {
    const job = this.#jobOf(one);
    if (this.#replaced.has(nameOf(one)))
      return this.#fail("notLatest", `job ${one.id} was delivered after another had replaced it`);
    if (job === undefined)
      return this.#fail("wrongAnswer", `job ${one.id}, which nobody enqueued, was delivered`);
    if (job.state === "held") {
      const other = job.lease as LeaseView;
      return this.#fail(
        "twoHolders",
        `job ${job.id} was given to ${lease.holder} while ${other.holder} holds it until ${other.deadline}`,
      );
    }
    if (job.state === "acked" || job.state === "dead") {
      return this.#fail("deliveredAfterEnd", `job ${job.id} was delivered although it is ${job.state}`);
    }
    if (job.state === "delayed") {
      return this.#fail("wrongAnswer", `job ${job.id} was delivered at ${now}; it is due at ${job.dueAt}`);
    }
    checkDelivery(one, job, 1, this.#fail);
    if (one.leaseId !== lease.id) this.#fail("wrongAnswer", `a delivery of ${lease.id} names ${one.leaseId}`);
    this.deliveries += 1;
    job.charged += 1;
    job.state = "held";
    job.lease = lease;
    if (lease.slots.has(one.token))
      this.#fail("wrongAnswer", `lease ${lease.id} names two jobs ${one.token}`);
    lease.slots.set(one.token, { job, state: "held" });
  }

  #settled({ delivery, verdict }: Settlement, result: SettleResult | undefined, now: number): void {
    const lease = this.leases.get(delivery.leaseId);
    const slot = lease?.slots.get(delivery.token);
    if (lease === undefined || slot === undefined || slot.job.id !== delivery.id) {
      return this.#fail("wrongAnswer", `a verdict names a delivery of ${delivery.id} that never was`);
    }
    const expected: SettleResult = slot.state === "lost" ? "lost" : "done";
    const forgotten = lease.over && now - lease.endedAt >= REMEMBERED_MS;
    if (result !== expected && !(forgotten && result === "lost")) {
      const promised = expected === "lost" ? "lateFence" : "wrongAnswer";
      this.#fail(promised, `${verdict.kind} of job ${delivery.id} was answered ${result}; it is ${expected}`);
    }
    if (slot.state === "cancelled" && verdict.kind !== "save" && this.#rules.stopping.delete(slot.job)) {
      if (!this.#isInUse(lease)) this.#end(lease, now);
      return this.#count("settledCancelled");
    }
    if (slot.state !== "held") return this.#count(slot.state === "lost" ? "lost" : "settledAgain");
    this.#count(verdict.kind);
    const { job } = slot;
    if (verdict.kind === "save") {
      if (verdict.isAppended) job.saved = (job.saved ?? "") + verdict.saved;
      else if (job.saved === undefined || verdict.saved > job.saved) job.saved = verdict.saved;
      else this.#count("savedAgain");
      return;
    }
    slot.state = "done";
    job.saved = verdict.saved ?? job.saved;
    switch (verdict.kind) {
      case "ack":
        this.#close(job, "acked", undefined, now);
        for (const one of verdict.enqueue ?? []) this.#models.get(one.queue)?.followed(one, now);
        if (verdict.member !== undefined) this.#memberAcked(delivery.headers[MEMBER_HEADER], now);
        break;
      case "dead":
        this.#close(job, "dead", verdict.error, now);
        break;
      case "release":
        this.#giveBack(job);
        break;
      case "retry":
        job.suspect = false;
        job.lease = undefined;
        if (verdict.isFree) {
          job.charged -= 1;
          this.#count("freeRetry");
        }
        job.dueAt = now + verdict.delayMs;
        this.#place += 1;
        job.state = verdict.delayMs > 0 ? "delayed" : "ready";
        job.earliest = job.state === "ready" ? this.#place : Number.NaN;
        job.latest = job.earliest;
        job.isReturned = this.#rules.keepsTurn(job);
        if (job.state === "ready" && !job.isReturned) this.#joins(job);
        break;
    }
    if (!this.#isInUse(lease)) this.#end(lease, now);
  }

  #memberAcked(membership: string | undefined, now: number): void {
    const last = this.#pending.get(membership) as FollowUp;
    this.#models.get(last.queue)?.followed(last, now);
  }

  /** An ack brought a job. That of a group comes with the group's last ack. */
  followed({ job, group }: FollowUp, now: number): void {
    if (job.opens !== undefined) {
      const { id, counts, whenDone } = job.opens;
      const last = { ...fromSavedFollowUp(whenDone), group: { id, size: counts.size } };
      this.#pending.set(job.headers[MEMBER_HEADER], last);
    }
    if (group !== undefined) {
      const acked = (this.#groups.get(group.id) ?? 0) + 1;
      this.#groups.set(group.id, acked);
      if (acked !== group.size) return;
      this.#count("groupDone");
    }
    this.#joinEarliest(now);
    this.#accept(job, now);
    if (group !== undefined) this.#afterGroups.push(this.#jobOf(job) as JobView);
    this.#count("followUp");
    this.#changed();
  }

  #close(job: JobView, state: "acked" | "dead", reason: string | undefined, now: number): void {
    job.state = state;
    this.#endedAt.set(job.id, now);
    job.reason = reason;
    if (state === "dead") {
      this.#dead.add(job);
      job.fateAtDeath = job.succeededOn?.fate();
      job.lease = undefined;
    }
    this.open -= 1;
  }

  /** Released: with no attempt used, as suspect as before, and in its old place. */
  #giveBack(job: JobView): void {
    job.isReturned = true;
    job.charged -= 1;
    job.state = "ready";
    job.lease = undefined;
  }

  /** A claim takes back the jobs of expired leases. They are suspects, and their attempt stays used. */
  #takeBack(now: number): void {
    for (const lease of this.leases.values()) {
      if (lease.over || lease.deadline > now) continue;
      for (const slot of lease.slots.values()) {
        if (slot.state !== "held") continue;
        slot.state = "lost";
        this.#count("takenBack");
        slot.job.suspect = true;
        slot.job.isReturned = true;
        slot.job.state = "ready";
        slot.job.lease = undefined;
      }
      this.#end(lease, now);
    }
  }

  /** True while a job of the lease has no verdict, also a cancelled one. */
  #isInUse({ slots }: LeaseView): boolean {
    const { stopping } = this.#rules;
    return [...slots.values()].some(
      ({ state, job }) => state === "held" || (state === "cancelled" && stopping.has(job)),
    );
  }

  #end(lease: LeaseView, now: number): void {
    for (const { state, job } of lease.slots.values())
      if (state === "cancelled") this.#rules.stopping.delete(job);
    lease.over = true;
    lease.endedAt = now;
  }

  #bar(id: string, now: number): void {
    this.#count("barred");
    this.leases.set(id, { id, holder: "", slots: new Map(), deadline: now, over: true, endedAt: now });
  }

  #canBeClaimed(job: JobView, now: number): boolean {
    if (job.state === "ready") return true;
    if (job.state === "delayed") return job.dueAt <= now;
    return job.state === "held" && (job.lease as LeaseView).deadline <= now;
  }

  /** Due jobs go to the end of their level at some time between then and the next claim. */
  #joinEarliest(now: number): void {
    for (const job of this.jobs.values()) {
      if (job.state === "delayed" && job.dueAt <= now && Number.isNaN(job.earliest)) {
        job.earliest = this.#place + 0.5;
        if (Number.isNaN(job.line.from)) job.line.from = job.earliest;
      }
    }
  }

  #joinLatest(now: number): void {
    this.#place += 1;
    for (const job of this.jobs.values()) {
      if (job.state !== "delayed" || job.dueAt > now) continue;
      job.latest = job.isReturned ? this.#place : this.#rules.latestPlace(job, this.#place);
      if (Number.isNaN(job.line.to)) job.line.to = this.#place;
      job.state = "ready";
    }
  }
}

/** Returns the name of a job whose id others have too. */
function nameOf({ id, body }: Pick<Delivery, "id" | "body">): string {
  return `${id} ${body}`;
}

function holdsJobs(lease: LeaseView): boolean {
  return [...lease.slots.values()].some(({ state }) => state === "held");
}

/** Returns the result of a renewal as text. The cancelled jobs have no order. */
function shown(result: RenewResult | undefined): string {
  return typeof result === "object" ? `cancelled ${[...result.cancelled].sort()}` : String(result);
}
