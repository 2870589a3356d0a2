import type { KeepDone, PeekedJob } from "../../src/broker.ts";

interface DoneJob {
  readonly job: PeekedJob;
  /** Until when it is kept, by the broker's clock. */
  readonly until: number;
}

/** The finished jobs that a queue keeps. Each has an id of its own: a newer job replaces an older one. */
export class DoneJobs {
  /** Oldest first. */
  readonly #jobs = new Map<string, DoneJob>();

  add(job: PeekedJob, { forMs, most }: KeepDone, now: number): void {
    this.#jobs.delete(job.id);
    this.#jobs.set(job.id, { job, until: now + forMs });
    for (const [id, { until }] of this.#jobs) {
      if (this.#jobs.size <= most && until > now) return;
      this.#jobs.delete(id);
    }
  }

  get(id: string, now: number): PeekedJob | undefined {
    const found = this.#jobs.get(id);
    return found !== undefined && found.until > now ? found.job : undefined;
  }

  delete(id: string): void {
    this.#jobs.delete(id);
  }

  /** Returns up to `limit` jobs, newest first. */
  newest(limit: number, now: number): PeekedJob[] {
    const kept = [...this.#jobs.values()].filter(({ until }) => until > now);
    return kept
      .reverse()
      .slice(0, limit)
      .map(({ job }) => job);
  }

  /** Returns how many there were. */
  clear(now: number): number {
    const count = this.newest(Number.POSITIVE_INFINITY, now).length;
    this.#jobs.clear();
    return count;
  }
}
