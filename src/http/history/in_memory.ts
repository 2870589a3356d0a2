/**
 * Remembers what the worker beside the app did in the last hours, by minute.
 *
 * @module
 */

import type { Broker, QueueSizes } from "../../broker.ts";
import type { Platform } from "../../platform.ts";
import type { PastDrain } from "../../worker/drain/past_drains.ts";
import type { EddyEvent, QueueStats } from "../../worker/events.ts";
import { MAX_DRAINS, MAX_MINUTES, MINUTE_MS as STEP_MS } from "../../worker/history/entries.ts";
import type { RunningWorker } from "../../worker/worker.ts";
import { Histogram, SECONDS_BOUNDS } from "./histogram.ts";

export type { PastDrain };

/** The bounds for jobs per claim. Most claims ask for up to 16 for each free slot. */
const CLAIM_SIZES = [0, 1, 4, 16, 64, 256, 1_000];

/** One minute of a queue. */
interface QueueMinute {
  readonly done: number;
  readonly retried: number;
  readonly dead: number;
  readonly lost: number;
  readonly failedSteps: number;
  readonly blocked: number;
  readonly notUndone: number;
  /** The average time from a job's enqueue to its start. `null` if none started. */
  readonly waitMs: number | null;
  /** The average time that a job took. `null` if none ended. */
  readonly runMs: number | null;
  readonly claims: number;
  /** Jobs that the claims brought. */
  readonly claimed: number;
  readonly renewals: number;
  /** Jobs that ran, and that the worker held, at the end of the minute. */
  readonly running: number;
  readonly held: number;
  /** The last sizes that somebody asked for. `null` if nobody did. */
  readonly ready: number | null;
  readonly delayed: number | null;
  readonly deadLetters: number | null;
}

/** A queue's minutes in columns, oldest first. */
export type QueueColumns = { readonly queue: string } & {
  readonly [Name in keyof QueueMinute]: readonly QueueMinute[Name][];
};

/** The answer of `GET /v1/history`. All columns have the same length. */
export interface HistoryReport {
  /** When the first minute began, in Unix milliseconds. The last one still goes on. */
  readonly from: number;
  readonly stepMs: number;
  /** Requests to the broker. */
  readonly requests: readonly number[];
  readonly queues: readonly QueueColumns[];
}

/** The last drains that ran through this app. */
export class PastDrains {
  readonly #drains: PastDrain[] = [];
  readonly #ids: unknown[] = [];

  get all(): readonly PastDrain[] {
    return this.#drains;
  }

  /** True if this stored drain ran through this app, which has its whole report. */
  has({ id }: PastDrain): boolean {
    return this.#ids.includes(id);
  }

  add(drain: PastDrain, id: string): void {
    addTo(this.#drains, drain, MAX_DRAINS);
    addTo(this.#ids, id, MAX_DRAINS);
  }
}

/** The histograms of one queue, since the app was created. */
export interface QueueHistograms {
  readonly queue: string;
  /** Seconds from a job's enqueue to its start. */
  readonly wait: Histogram;
  /** Seconds that a job took. */
  readonly run: Histogram;
  /** Jobs per claim. */
  readonly claim: Histogram;
}

type Totals = Pick<Histogram, "sum" | "count">;

/** All that is remembered of a queue. */
interface QueueRecord extends QueueHistograms {
  /** The minutes that are over, oldest first. */
  readonly past: QueueMinute[];
  /** The counts when the current minute began. */
  before: { readonly stats: QueueStats; readonly done: number; readonly wait: Totals; readonly run: Totals };
  /** The last sizes of the current minute. */
  sizes: QueueSizes | undefined;
}

interface WorkerHistoryOptions {
  readonly worker: RunningWorker;
  readonly broker: Broker;
  readonly platform: Platform;
}

/** A worker whose history may have begun before its app was created. */
export interface WorkerWithHistory extends RunningWorker {
  readonly history?: WorkerHistory;
}

/**
 * Remembers a worker's minutes, and counts its jobs by their times. The worker counts everything else itself,
 * so an event costs little, and each minute is the difference of two readings.
 */
export class WorkerHistory {
  readonly #worker: RunningWorker;
  readonly #broker: Broker;
  readonly #platform: Platform;
  readonly #queues: ReadonlyMap<string, QueueRecord>;
  readonly #requests: number[] = [];
  #requestsBefore: number;
  /** The number of the current minute, counted from 1970. */
  #minute: number;
  #isTiming = false;

  constructor({ worker, broker, platform }: WorkerHistoryOptions) {
    this.#worker = worker;
    this.#broker = broker;
    this.#platform = platform;
    this.#queues = new Map(worker.stats().map((stats) => [stats.queue, newRecord(stats)]));
    this.#requestsBefore = broker.requests;
    this.#minute = this.#minuteNow();
    let cancel = () => {};
    const onMinute = () => {
      this.#endMinutes();
      cancel = platform.setTimer(STEP_MS - (platform.wallNow() % STEP_MS), onMinute);
    };
    onMinute();
    const stop = () => cancel();
    worker.done.then(stop, stop);
  }

  /** Measures the times of jobs from now on. That costs work for each job, so only an HTTP app starts it. */
  startTiming(): void {
    if (!this.#isTiming) this.#worker.on(this.#count);
    this.#isTiming = true;
  }

  get histograms(): readonly QueueHistograms[] {
    return [...this.#queues.values()];
  }

  /** Remembers the sizes of a queue that somebody asked for. */
  sized(queue: string, sizes: QueueSizes): void {
    this.#endMinutes();
    const record = this.#queues.get(queue);
    if (record !== undefined) record.sizes = sizes;
  }

  /** Returns the last minutes, of one queue or of all. They are fewer if the app is younger. */
  report(minutes: number, queue: string | undefined): HistoryReport {
    this.#endMinutes();
    const requests = [...this.#requests, this.#broker.requests - this.#requestsBefore].slice(-minutes);
    return {
      from: (this.#minute + 1 - requests.length) * STEP_MS,
      stepMs: STEP_MS,
      requests,
      queues: this.#worker
        .stats()
        .filter((stats) => queue === undefined || stats.queue === queue)
        .map((stats) => {
          const record = this.#queues.get(stats.queue) as QueueRecord;
          const rows = [...record.past, minuteOf(record, stats)].slice(-minutes);
          return { queue: stats.queue, ...columnsOf(rows) };
        }),
    };
  }

  readonly #count = (event: EddyEvent): void => {
    switch (event.type) {
      case "started":
        if (event.waitedMs !== undefined) this.#queues.get(event.queue)?.wait.add(event.waitedMs / 1_000);
        return;
      case "finished":
        this.#queues.get(event.queue)?.run.add(event.ranMs / 1_000);
        return;
      case "claimed":
        this.#queues.get(event.queue)?.claim.add(event.got - (event.schedules ?? 0));
        return;
    }
  };

  #minuteNow(): number {
    return Math.floor(this.#platform.wallNow() / STEP_MS);
  }

  /** Adds the minutes that are over to the past. After a sleep of the machine, they are many. */
  #endMinutes(): void {
    const minute = this.#minuteNow();
    const ended = Math.min(minute - this.#minute, MAX_MINUTES);
    this.#minute = minute;
    for (let i = 0; i < ended; i += 1) this.#endMinute();
  }

  #endMinute(): void {
    const { requests } = this.#broker;
    addTo(this.#requests, requests - this.#requestsBefore, MAX_MINUTES);
    this.#requestsBefore = requests;
    for (const stats of this.#worker.stats()) {
      const record = this.#queues.get(stats.queue) as QueueRecord;
      addTo(record.past, minuteOf(record, stats), MAX_MINUTES);
      record.before = {
        stats,
        done: doneOf(stats, record.before.done),
        wait: totalsOf(record.wait),
        run: totalsOf(record.run),
      };
      record.sizes = undefined;
    }
  }
}

/** Adds an entry, and removes the oldest one if there are too many. */
function addTo<T>(list: T[], entry: T, most: number): void {
  list.push(entry);
  if (list.length > most) list.shift();
}

function newRecord(stats: QueueStats): QueueRecord {
  const wait = new Histogram(SECONDS_BOUNDS);
  const run = new Histogram(SECONDS_BOUNDS);
  return {
    queue: stats.queue,
    wait,
    run,
    claim: new Histogram(CLAIM_SIZES),
    past: [],
    before: { stats, done: doneOf(stats, 0), wait: totalsOf(wait), run: totalsOf(run) },
    sizes: undefined,
  };
}

/** Returns at least `before`. A job counts as expired just before its ack, so the total would dip briefly. */
function doneOf({ acked, expired }: QueueStats, before: number): number {
  return Math.max(before, acked - expired);
}

function totalsOf({ sum, count }: Histogram): Totals {
  return { sum, count };
}

/** Returns what happened since the current minute began. */
function minuteOf({ before, wait, run, sizes }: QueueRecord, stats: QueueStats): QueueMinute {
  return {
    done: doneOf(stats, before.done) - before.done,
    retried: stats.retried - before.stats.retried,
    dead: stats.dead - before.stats.dead,
    lost: stats.lost - before.stats.lost,
    failedSteps: stats.failedSteps - before.stats.failedSteps,
    blocked: stats.blocked - before.stats.blocked,
    notUndone: stats.notUndone - before.stats.notUndone,
    waitMs: averageMs(wait, before.wait),
    runMs: averageMs(run, before.run),
    claims: stats.claims - before.stats.claims,
    claimed: stats.received - before.stats.received,
    renewals: stats.renewals - before.stats.renewals,
    running: stats.running,
    held: stats.held,
    ready: sizes?.ready ?? null,
    delayed: sizes?.delayed ?? null,
    deadLetters: sizes?.dead ?? null,
  };
}

/** Returns the average of the seconds that were added since then, in milliseconds with two digits. */
function averageMs(now: Totals, before: Totals): number | null {
  const count = now.count - before.count;
  return count === 0 ? null : Math.round(((now.sum - before.sum) / count) * 100_000) / 100;
}

function columnsOf(rows: readonly QueueMinute[]): Omit<QueueColumns, "queue"> {
  const names = Object.keys(rows[0] as QueueMinute) as (keyof QueueMinute)[];
  const columns = names.map((name) => [name, rows.map((row) => row[name])]);
  return Object.fromEntries(columns) as Omit<QueueColumns, "queue">;
}
