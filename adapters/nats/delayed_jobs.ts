/**
 * Delayed jobs.
 *
 * Each is a message with a subject of its own that holds its due time, and the server tells every worker of
 * new ones. No consumer delivers them, so none is claimed early.
 *
 * @module
 */
import { parseLater } from "./names.ts";

const LEAST_GROWTH = 1_000;
/** A longer listing takes several requests, and can miss subjects if others are deleted between them. */
const PAGE = 100_000;

/** The delayed jobs that this connection knows of. */
export class DelayedJobs {
  readonly #dueAt = new Map<string, number>();
  /** The earliest due time. Undefined if it has to be searched. */
  #next: number | undefined = Number.POSITIVE_INFINITY;
  /** The size after the last listing. */
  #listed: number | undefined;

  /** True if it is time to {@linkcode prune}. */
  get hasGrown(): boolean {
    this.#listed ??= this.size;
    return this.size > 2 * this.#listed + LEAST_GROWTH;
  }

  /** Forgets the jobs that were woken early or cancelled. The server does not report that. */
  async prune(list: () => Promise<ReadonlyMap<string, unknown>>): Promise<void> {
    const known = [...this.#dueAt.keys()];
    const existing = await list();
    if (existing.size < PAGE) for (const subject of known) if (!existing.has(subject)) this.remove(subject);
    this.#listed = this.size;
  }

  get size(): number {
    return this.#dueAt.size;
  }

  /**
   * Returns the earliest due time in Unix milliseconds of the server's clock, or `Infinity` if there is none.
   */
  get nextDueAt(): number {
    if (this.#next === undefined) {
      this.#next = Number.POSITIVE_INFINITY;
      for (const dueAt of this.#dueAt.values()) this.#next = Math.min(this.#next, dueAt);
    }
    return this.#next;
  }

  /** Adds a delayed job. Returns false if the subject is not that of one. */
  add(subject: string): boolean {
    const parsed = parseLater(subject);
    if (parsed === undefined) return false;
    this.#dueAt.set(subject, parsed.dueAt);
    if (this.#next !== undefined) this.#next = Math.min(this.#next, parsed.dueAt);
    return true;
  }

  remove(subject: string): void {
    if (this.#dueAt.delete(subject)) this.#next = undefined;
  }

  clear(): void {
    this.#dueAt.clear();
    this.#next = Number.POSITIVE_INFINITY;
  }

  /** Returns up to `max` subjects that are due, earliest first. */
  due(at: number, max: number): string[] {
    if (this.nextDueAt > at) return [];
    const due = [...this.#dueAt].filter(([, dueAt]) => dueAt <= at);
    due.sort((a, b) => a[1] - b[1]);
    return due.slice(0, max).map(([subject]) => subject);
  }
}
