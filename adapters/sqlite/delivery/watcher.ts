import type { JobListener, Watch } from "../../../src/broker.ts";
import type { BrokerError } from "../../kit/core.ts";
import type { SqliteConnection } from "../connection/connection.ts";
import type { SqlRow } from "../connection/driver.ts";
import { roomOf } from "../limits/rules.ts";
import { nextUrgentAt } from "../limits/urgent.ts";
import { JobWatchers } from "../messages/job_watchers.ts";
import { wholeMs } from "../tables/clock.ts";
import { Tables } from "../tables/statements.ts";

interface Watcher {
  readonly queue: number;
  readonly onWake: () => void;
  readonly onEnd: (error: Error) => void;
  readonly onCancel: (jobId: string) => void;
}

/**
 * Notifies watchers of new jobs: at once for this connection's, within milliseconds for those of other
 * connections and processes. Commits elsewhere count only if the queue has jobs to claim, so busy workers do
 * not wake idle ones.
 */
export class Watchers {
  readonly jobs: JobWatchers;
  readonly #connection: SqliteConnection;
  readonly #wallNow: () => number;
  readonly #watchers = new Set<Watcher>();
  readonly #news = new Set<number>();
  #stopChecks: (() => void) | undefined;
  #seenCommits: number | undefined;
  /**
   * The first job of each watched queue that could not be claimed at the last check. Its watchers know of it.
   */
  readonly #firstLater = new Map<number, string>();
  /** The cancelled and the signalled held jobs of each watched queue at the last check. */
  readonly #heldNews = new Map<number, ReadonlySet<string>>();

  constructor(connection: SqliteConnection, wallNow: () => number) {
    this.#connection = connection;
    this.#wallNow = wallNow;
    this.jobs = new JobWatchers(connection, wallNow);
  }

  add(watcher: Watcher): Promise<Watch> {
    return this.#connection.reading(() => this.#add(watcher));
  }

  #add(watcher: Watcher): Watch {
    const { queue } = watcher;
    if (this.#watchers.size === 0) this.#seenCommits = this.#connection.otherCommits();
    // The queue's other watchers do not know yet what changed since the last check.
    if (!this.#watchesQueue(queue)) this.#hasWork(queue);
    this.#watchers.add(watcher);
    this.#start();
    return {
      close: async () => {
        this.#watchers.delete(watcher);
        if (!this.#watchesQueue(queue)) this.#forget(queue);
        this.#stopIfIdle();
      },
    };
  }

  addForJob(queue: number, id: string, listener: JobListener): Promise<Watch> {
    return this.#connection.reading(() => {
      this.#seenCommits ??= this.#connection.otherCommits();
      const watch = this.jobs.add(queue, id, listener, () => this.#stopIfIdle());
      this.#start();
      return watch;
    });
  }

  /** Call when jobs became ready through this connection. */
  announce(queue: number): void {
    if (this.#watchers.size === 0) return;
    if (this.#news.size === 0) queueMicrotask(() => this.#tell());
    this.#news.add(queue);
  }

  /** Call when a held job was cancelled or got a signal through this connection. */
  checkHeld(queue: number): void {
    if (this.#watchesQueue(queue)) this.#readState(queue);
  }

  /** Ends all watches, without a call of `onEnd`. */
  close(): void {
    this.#watchers.clear();
    this.#firstLater.clear();
    this.#heldNews.clear();
    this.jobs.close();
    this.#stop();
  }

  #tell(): void {
    const queues = [...this.#news];
    this.#news.clear();
    for (const watcher of [...this.#watchers]) {
      if (queues.includes(watcher.queue) && this.#watchers.has(watcher)) watcher.onWake();
    }
  }

  #forget(queue: number): void {
    this.#firstLater.delete(queue);
    this.#heldNews.delete(queue);
  }

  /** Notifies watchers of held jobs that were cancelled or got a signal. Returns the queue's row. */
  #readState(queue: number): SqlRow | undefined {
    const state = this.#connection.read("watch", (sql) => sql.watched.get(queue));
    const known = this.#heldNews.get(queue);
    const lists = [state?.cancelled, state?.signalled];
    const news = new Set(lists.flatMap((list): string[] => JSON.parse(String(list ?? "[]"))));
    this.#heldNews.set(queue, news);
    for (const one of news.difference(known ?? news)) {
      const jobId = one.slice(one.lastIndexOf(" ") + 1);
      for (const watcher of this.#watchers) {
        if (watcher.queue === queue) queueMicrotask(() => watcher.onCancel(jobId));
      }
    }
    return state;
  }

  /** A watcher that claims while a transaction waits would have to wait too. So notify it afterwards. */
  #lookAfter(waiting: Promise<void>): void {
    this.#stop();
    void waiting.then(() => this.#start());
  }

  #look(isRepeated: boolean): void {
    const { waiting } = this.#connection;
    if (waiting !== undefined) return this.#lookAfter(waiting);
    try {
      const commits = this.#connection.otherCommits();
      this.jobs.compare(commits, isRepeated);
      if (commits === this.#seenCommits) return;
      for (const queue of new Set([...this.#watchers].map((watcher) => watcher.queue))) {
        if (this.#hasWork(queue)) this.announce(queue);
      }
      this.#seenCommits = commits;
    } catch (error) {
      // If the database cannot be read now, try again at the next check.
      if (!this.#connection.isBusy(error)) this.#fail(error as BrokerError);
    }
  }

  #watchesQueue(queue: number): boolean {
    return [...this.#watchers].some((watcher) => watcher.queue === queue);
  }

  /**
   * True if jobs can be claimed, or if another job is the first that can be claimed later. A sleeping worker
   * must learn its time.
   */
  #hasWork(queue: number): boolean {
    const row = this.#readState(queue);
    return this.#connection.read("watch", (sql) => {
      const tables = new Tables(sql, queue, row);
      const now = wholeMs(this.#wallNow());
      const { pausedUntil } = tables.state;
      const isHeldBack = pausedUntil > now || roomOf(tables, now).room === 0;
      const job = pausedUntil === Infinity ? undefined : firstLater(tables, isHeldBack);
      const { records } = tables.state;
      const first = records === undefined ? job : `${job} ${records} ${pausedUntil}`;
      const known = this.#firstLater.get(queue);
      if (first === undefined) this.#firstLater.delete(queue);
      else this.#firstLater.set(queue, first);
      if (pausedUntil <= now && nextUrgentAt(tables, now) <= now) return true;
      return (
        (first !== undefined && first !== known) || (!isHeldBack && sql.anyReady.get(queue) !== undefined)
      );
    });
  }

  #fail(error: BrokerError): void {
    const watchers = [...this.#watchers];
    this.close();
    for (const watcher of watchers) watcher.onEnd(error);
  }

  get #isIdle(): boolean {
    return this.#watchers.size === 0 && this.jobs.isEmpty;
  }

  #start(): void {
    if (this.#isIdle || this.#seenCommits === undefined || this.#stopChecks !== undefined) return;
    this.#stopChecks =
      this.#connection.onOtherCommit(() => this.#look(false)) ??
      this.#connection.files?.poll(() => this.#look(true));
  }

  #stopIfIdle(): void {
    if (this.#isIdle) this.#stop();
  }

  #stop(): void {
    this.#stopChecks?.();
    this.#stopChecks = undefined;
  }
}

/** Names the first job that can be claimed later. `isHeldBack` is true if that goes for all ready jobs. */
function firstLater({ sql, queue }: Tables, isHeldBack: boolean): string | undefined {
  if (isHeldBack && sql.anyReady.get(queue) !== undefined) return "ready";
  const row = sql.nextDue.get(queue);
  return row && `${row.due_at} ${row.seq}`;
}
