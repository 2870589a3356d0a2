import { REMEMBER_LEASE_MS } from "../kit/remembered.ts";
import { RememberedIds } from "../kit/remembered_ids.ts";

/** The jobs of one claim. A settled job leaves its slot empty. */
export class MemoryLease<J> {
  readonly id: string;
  readonly jobs: (J | undefined)[];
  /** The number of jobs that are not settled. */
  open: number;
  deadline = 0;
  /** The jobs that were cancelled and have no verdict yet, by their slots. */
  cancelled: Map<number, J> | undefined;
  /** The list that contains the lease, and its neighbours there. */
  line: Line<J> | undefined;
  before: MemoryLease<J> | undefined;
  after: MemoryLease<J> | undefined;

  constructor(id: string, jobs: J[]) {
    this.id = id;
    this.jobs = jobs;
    this.open = jobs.length;
  }
}

/** The current leases of one length. A renewed lease moves to the end, so the first one expires first. */
class Line<J> {
  first: MemoryLease<J> | undefined;
  last: MemoryLease<J> | undefined;

  add(lease: MemoryLease<J>): void {
    lease.line = this;
    lease.before = this.last;
    lease.after = undefined;
    if (this.last) this.last.after = lease;
    else this.first = lease;
    this.last = lease;
  }

  remove(lease: MemoryLease<J>): void {
    if (lease.before) lease.before.after = lease.after;
    else this.first = lease.after;
    if (lease.after) lease.after.before = lease.before;
    else this.last = lease.before;
    lease.line = undefined;
    lease.before = undefined;
    lease.after = undefined;
  }
}

/** The slots of an ended lease whose jobs went back. `"all"` if the lease never held a job. */
type LostSlots = readonly number[] | "all";

const NONE: LostSlots = [];

/** The current leases of a queue, and for a while the ended ones. */
export class MemoryLeases<J> {
  readonly #live = new Map<string, MemoryLease<J>>();
  readonly #lines = new Map<number, Line<J>>();
  readonly #ended = new RememberedIds<LostSlots>(REMEMBER_LEASE_MS, NONE);
  #held = 0;
  #running = 0;

  /** The number of jobs whose handlers may run: the held ones, and cancelled ones without a verdict. */
  get running(): number {
    return this.#running;
  }

  /** The number of held jobs. */
  get held(): number {
    return this.#held;
  }

  get(id: string): MemoryLease<J> | undefined {
    return this.#live.get(id);
  }

  /** Returns the lost slots of an ended lease, or `undefined` if the lease is unknown. */
  ended(id: string, now: number): LostSlots | undefined {
    return this.#ended.get(id, now);
  }

  start(id: string, jobs: J[], now: number, leaseMs: number): MemoryLease<J> {
    const lease = new MemoryLease(id, jobs);
    this.#live.set(id, lease);
    this.#held += jobs.length;
    this.#running += jobs.length;
    this.renew(lease, now, leaseMs);
    return lease;
  }

  renew(lease: MemoryLease<J>, now: number, leaseMs: number): void {
    lease.line?.remove(lease);
    let line = this.#lines.get(leaseMs);
    if (line === undefined) {
      line = new Line();
      this.#lines.set(leaseMs, line);
    }
    lease.deadline = now + leaseMs;
    line.add(lease);
  }

  /** Settles one job. The lease ends with its last one. */
  settle(lease: MemoryLease<J>, slot: number, now: number): void {
    lease.jobs[slot] = undefined;
    lease.open -= 1;
    this.#running -= 1;
    if (!lease.cancelled?.delete(slot)) this.#held -= 1;
    if (lease.open > 0) return;
    this.#drop(lease);
    this.#ended.set(lease.id, NONE, now);
  }

  /** Takes a job out of its slot. The slot stays open until its verdict comes or the lease ends. */
  cancel(lease: MemoryLease<J>, job: J): void {
    const slot = lease.jobs.indexOf(job);
    lease.jobs[slot] = undefined;
    lease.cancelled ??= new Map();
    lease.cancelled.set(slot, job);
    this.#held -= 1;
  }

  /** Ends a lease and returns its jobs. Later verdicts for them are `lost`. */
  end(lease: MemoryLease<J>, now: number): J[] {
    const jobs: J[] = [];
    const lost: number[] = [];
    lease.jobs.forEach((job, slot) => {
      if (job === undefined) return;
      jobs.push(job);
      lost.push(slot);
    });
    this.#held -= jobs.length;
    this.#running -= lease.open;
    this.#drop(lease);
    this.#ended.set(lease.id, lost, now);
    return jobs;
  }

  /** Marks an id as used, so that a late copy of its claim takes nothing. */
  bar(id: string, now: number): void {
    if (this.#ended.get(id, now) === undefined) this.#ended.set(id, "all", now);
  }

  /** Returns the lease that expires next. */
  next(): MemoryLease<J> | undefined {
    let next: MemoryLease<J> | undefined;
    for (const line of this.#lines.values()) {
      if (line.first && (next === undefined || line.first.deadline < next.deadline)) next = line.first;
    }
    return next;
  }

  /** Returns when the first lease of a held job expires. A lease may have only cancelled jobs. */
  firstHeldEnd(): number {
    const held = this.#live.values().filter(({ jobs }) => jobs.some((job) => job !== undefined));
    return held.reduce((first, { deadline }) => Math.min(first, deadline), Infinity);
  }

  /** Returns all held jobs. */
  heldJobs(): J[] {
    const jobs: J[] = [];
    for (const lease of this.#live.values()) {
      for (const job of lease.jobs) if (job !== undefined) jobs.push(job);
    }
    return jobs;
  }

  #drop(lease: MemoryLease<J>): void {
    this.#live.delete(lease.id);
    lease.line?.remove(lease);
  }
}
