/**
 * Checks what happens in a world of waiting jobs against the promises of waits.
 *
 * @module
 */
import type { Delivery, JobRef } from "../../../../src/broker.ts";
import type { Part } from "./program.ts";

export class Ledger {
  /** Each begins with the promise that it breaks. */
  readonly faults: string[] = [];
  /** The jobs that were delivered, by the path of their body. */
  readonly jobs = new Map<string, JobRef>();
  /** When each signal was stored. */
  readonly signalledAt = new Map<string, number>();
  readonly cancelled = new Set<string>();
  readonly #calledAt = new Map<string, number>();
  readonly #returned = new Map<string, Part>();
  readonly #runs = new Map<string, number>();
  readonly #values = new Map<string, unknown>();
  readonly #copies = new Map<string, number>();

  check(holds: boolean, promise: string, what: string): void {
    if (!holds) this.faults.push(`${promise}: ${what}`);
  }

  /** True if the part's job or an ancestor was cancelled. Its handler may go on, but nothing is saved. */
  isCancelled(path: string): boolean {
    return [...this.cancelled].some((one) => path.startsWith(one));
  }

  /** Call for each delivery. Returns true for a job's first one. */
  delivered(queue: string, { id, enqueuedAt }: Delivery, path: string): boolean {
    const known = this.jobs.get(path);
    this.check(
      !known || (known.id === id && this.#copies.get(path) === enqueuedAt),
      "no job is enqueued twice",
      path,
    );
    this.jobs.set(path, { queue, id });
    this.#copies.set(path, enqueuedAt);
    return known === undefined;
  }

  called({ path }: Part, now: number): void {
    if (!this.#calledAt.has(path)) this.#calledAt.set(path, now);
  }

  ran(path: string): number {
    this.check(!this.#returned.has(path), "no saved step repeats", path);
    this.#runs.set(path, (this.#runs.get(path) ?? 0) + 1);
    return this.#runs.get(path) as number;
  }

  returned(part: Part, value: unknown, now: number): void {
    const { kind, path, ms } = part;
    const dueAt = (this.#calledAt.get(path) as number) + ms - 2;
    this.#returned.set(path, part);
    if (kind === "sleep" || value === undefined) this.check(now >= dueAt, "no wait ends early", path);
    if (value === undefined && kind === "timed")
      this.check((this.signalledAt.get(path) ?? Infinity) >= dueAt, "no signal is lost", path);
    const mayTimeOut = kind === "timed" || kind === "race";
    const isExcused =
      value === undefined ? mayTimeOut : value === "cancelled" && this.isCancelled(`${path}.0`);
    this.check(
      isExcused || value === (kind === "doomed" ? "failed" : path),
      "results are right",
      `${path}: ${value}`,
    );
  }

  actedOn(path: string, value: unknown): void {
    this.check(!this.#values.has(path) || this.#values.get(path) === value, "results never change", path);
    this.#values.set(path, value);
  }

  /** Call when the world has come to rest. */
  ended(roots: readonly Part[]): void {
    for (const { path } of roots)
      this.check(this.#returned.has(path) || this.isCancelled(path), "no job is stranded", path);
    for (const { kind, path } of this.#returned.values())
      if (kind === "mail")
        this.check(this.jobs.has(`mail ${path}`) || this.isCancelled(path), "no follow-up is lost", path);
  }
}
