/**
 * Notifies the callers of `watchJob`. This connection reports its own changes by id. After a commit of another
 * connection, each watched job is read and compared, so writers need not know who watches.
 *
 * @module
 */

import type { JobListener, Watch } from "../../../src/broker.ts";
import { ALL_STATES } from "../../kit/core.ts";
import { JobListeners } from "../../kit/job_listeners.ts";
import { findJob } from "../admin/find.ts";
import type { SqliteConnection } from "../connection/connection.ts";
import { withAppended } from "../tables/appends.ts";
import { wholeMs } from "../tables/clock.ts";
import { type Statements, Tables } from "../tables/statements.ts";
import { groupHolding } from "./groups.ts";

/** The largest share of the time that a timer spends on comparing jobs. */
const SHARE_OF_TIME = 0.1;

interface Watched {
  readonly queue: number;
  readonly id: string;
  readonly listener: JobListener;
  readonly remove: () => void;
  /** The job at the last comparison. Undefined if this connection has changed it since. */
  version: string | undefined;
}

export class JobWatchers {
  readonly #connection: SqliteConnection;
  readonly #wallNow: () => number;
  readonly #listeners = new JobListeners();
  readonly #watched = new Set<Watched>();
  #seenCommits: number | undefined;
  #restsUntil = 0;

  constructor(connection: SqliteConnection, wallNow: () => number) {
    this.#connection = connection;
    this.#wallNow = wallNow;
  }

  get isEmpty(): boolean {
    return this.#watched.size === 0;
  }

  add(queue: number, id: string, listener: JobListener, onClose: () => void): Watch {
    const version = this.#connection.read("watch", (sql) => this.#versionOf(sql, { queue, id, listener }));
    const onChange = (): void => {
      watched.version = undefined;
      listener.onChange();
    };
    const remove = this.#listeners.add(`${queue} ${id}`, { ...listener, onChange });
    const watched: Watched = { queue, id, listener, remove, version };
    this.#watched.add(watched);
    return {
      isPolling: () => !this.#watched.has(watched),
      close: async () => {
        remove();
        this.#watched.delete(watched);
        onClose();
      },
    };
  }

  /** Call when this connection has changed a job. */
  notify(queue: number, id: string, hasEnded: boolean): void {
    if (!this.isEmpty) this.#listeners.notify(`${queue} ${id}`, hasEnded);
  }

  /** Returns false if nobody listens. */
  publish(queue: number, id: string, text: string): boolean {
    return this.#listeners.publish(`${queue} ${id}`, text);
  }

  /**
   * Reports the jobs that other connections have changed.
   *
   * @param isRepeated true if a timer calls again soon, so that this call may be skipped.
   */
  compare(commits: number | undefined, isRepeated: boolean): void {
    if (this.isEmpty || commits === this.#seenCommits) return;
    const startedAt = performance.now();
    if (isRepeated && startedAt < this.#restsUntil) return;
    const versions = this.#connection.read("watch", (sql) =>
      [...this.#watched].map((watched) => [watched, this.#versionOf(sql, watched)] as const),
    );
    this.#seenCommits = commits;
    this.#restsUntil = startedAt + (performance.now() - startedAt) / SHARE_OF_TIME;
    for (const [watched, version] of versions) {
      if (version === watched.version || !this.#watched.has(watched)) continue;
      watched.version = version;
      watched.listener.onChange();
    }
  }

  /** Ends all watches. Their callers poll from now on. */
  close(): void {
    const all = [...this.#watched];
    this.#watched.clear();
    for (const { remove, listener } of all) {
      remove();
      listener.onChange();
    }
  }

  /** Returns a text that differs after each change that matters to the listener. */
  #versionOf(sql: Statements, { queue, id, listener }: Pick<Watched, "queue" | "id" | "listener">): string {
    const tables = new Tables(sql, queue);
    const now = wholeMs(this.#wallNow());
    const found = findJob(tables, id, ALL_STATES, now);
    if (found === undefined) return groupHolding(tables, tables.name, id, now) ? "unfinished" : "missing";
    const { state, row } = found;
    if (state === "done" || state === "dead") return `${state} ${row.seq} ${row.done_at ?? row.died_at}`;
    if (listener.endsOnly) return "unfinished";
    return `${state} ${row.seq} ${row.attempts} ${withAppended(sql, row).saved}`;
  }
}
