/**
 * The delayed jobs that a worker knows of: the earliest ones from a listing, and all that were reported since.
 *
 * @module
 */
import { LEVELS, type PerLevel } from "../../kit/levels.ts";
import { type DueTime, parseLater } from "./subjects.ts";

export interface DelayedJob extends DueTime {
  readonly subject: string;
}

export interface DelayedListing {
  /** Earliest first. */
  readonly later: readonly DelayedJob[];
  /** For each level, the earliest time at which a job that was left out can be due. */
  readonly listedUntil: Readonly<PerLevel<number>>;
}

/** The most jobs of a level that are moved at once. */
export const MAX_MOVED = 256;
/** How many jobs of a level the first listing has. Later ones have more, up to a page of the server. */
const FIRST_LISTED = 128;
const MAX_LISTED = 65_536;

/** Sorts the earliest first. The subjects' last tokens count down within a request. */
export function byDueTime(a: DelayedJob, b: DelayedJob): number {
  return a.dueAt - b.dueAt || (lastToken(a) < lastToken(b) ? 1 : -1);
}

function lastToken({ subject }: DelayedJob): string {
  return subject.slice(subject.lastIndexOf("."));
}

export class DelayedJobs {
  /** How many jobs of a level the next listing should have. */
  toList: number = FIRST_LISTED;
  /** How many jobs of a level the next move may have. It outlasts the connection. */
  maxMoved: number = MAX_MOVED;
  readonly #subjects = new Set<string>();
  /** Earliest first. A removed job stays until it is the first one. */
  #levels: PerLevel<DelayedJob[]> = [[], [], []];
  #listedUntil: Readonly<PerLevel<number>> = [Infinity, Infinity, Infinity];
  /** True if no listing can have more jobs than the last one. */
  #isLongest = false;

  /** The number of jobs in memory. The server does not report those that were woken early or cancelled. */
  get size(): number {
    return this.#levels.reduce((sum, { length }) => sum + length, 0);
  }

  /** No job is due before this time of the server's clock. `Infinity` if there is none. */
  get nextDueAt(): number {
    return Math.min(this.#firstDueAt(0), this.#firstDueAt(1), this.#firstDueAt(2), ...this.#listedUntil);
  }

  /** True if the next job of a level may be due at this time, and was not listed. In order, if any may be. */
  needsListing(at: number, inOrder: boolean): boolean {
    if (inOrder && !this.#isLongest && Math.min(...this.#listedUntil) <= at) return true;
    return LEVELS.some((level) => this.#listedUntil[level] <= Math.min(at, this.#firstDueAt(level) - 1));
  }

  learn({ later, listedUntil }: DelayedListing): void {
    for (const job of later) this.#insert(job);
    this.#listedUntil = listedUntil;
    this.#isLongest = this.toList === MAX_LISTED && later.length >= MAX_LISTED / 2;
    if (later.length >= this.toList / 2) this.toList = Math.min(MAX_LISTED, 8 * this.toList);
  }

  /** Adds a delayed job. Returns false if the subject is not that of one. */
  add(subject: string): boolean {
    const time = parseLater(subject);
    if (time !== undefined) this.#insert({ ...time, subject });
    return time !== undefined;
  }

  remove(subject: string): void {
    this.#subjects.delete(subject);
  }

  /** Forgets all jobs, so that they are listed again. */
  clear(): void {
    this.#subjects.clear();
    this.#levels = [[], [], []];
    this.#listedUntil = [0, 0, 0];
  }

  /**
   * Returns the subjects of up to `max` due jobs of each level, earliest first.
   *
   * @param inOrder true if no job may pass an earlier one of another level.
   */
  due(at: number, max: number, inOrder = false): string[] {
    if (this.nextDueAt > at) return [];
    const until = inOrder ? Math.min(at, ...this.#listedUntil) : at;
    return LEVELS.flatMap((level) => this.#levels[level].slice(0, max))
      .sort(byDueTime)
      .slice(0, inOrder ? max : undefined)
      .filter(
        (job) =>
          job.dueAt <= Math.min(until, this.#listedUntil[job.level]) && this.#subjects.has(job.subject),
      )
      .map(({ subject }) => subject);
  }

  #firstDueAt(level: DueTime["level"]): number {
    const jobs = this.#levels[level];
    if (jobs.length === 0) return Infinity;
    const first = jobs.findIndex(({ subject }) => this.#subjects.has(subject));
    if (first !== 0) jobs.splice(0, first < 0 ? jobs.length : first);
    return jobs[0]?.dueAt ?? Infinity;
  }

  #insert(job: DelayedJob): void {
    if (this.#subjects.has(job.subject)) return;
    this.#subjects.add(job.subject);
    const jobs = this.#levels[job.level];
    let from = 0;
    for (let to = jobs.length; from < to;) {
      const middle = (from + to) >>> 1;
      if (byDueTime(jobs[middle] as DelayedJob, job) < 0) from = middle + 1;
      else to = middle;
    }
    jobs.splice(from, 0, job);
  }
}
