/** The jobs of a queue by their ids. The first lookup builds it, so queues without lookups pay nothing. */
export class JobIndex<J extends { readonly id: string }> {
  readonly #allJobs: () => Iterable<J>;
  #byId: Map<string, Set<J>> | undefined;

  constructor(allJobs: () => Iterable<J>) {
    this.#allJobs = allJobs;
  }

  /** Returns the jobs with this id, in no particular order. */
  get(id: string): J[] {
    if (this.#byId === undefined) {
      this.#byId = new Map();
      for (const job of this.#allJobs()) this.add(job);
    }
    return [...(this.#byId.get(id) ?? [])];
  }

  add(job: J): void {
    this.#byId?.set(job.id, (this.#byId.get(job.id) ?? new Set<J>()).add(job));
  }

  delete(job: J): void {
    const jobs = this.#byId?.get(job.id);
    jobs?.delete(job);
    if (jobs?.size === 0) this.#byId?.delete(job.id);
  }
}
