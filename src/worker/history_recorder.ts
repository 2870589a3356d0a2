/**
 * Writes what a worker or a drain does with one queue into that queue's history.
 *
 * Notes travel with the loop's requests. A drain cannot know which request is its last. So a note counts the
 * verdicts that travel with it, and goes with each request that may be the last. If that guess was wrong,
 * `flush` sends one more request.
 *
 * @module
 */
import type { BrokerQueue, HistoryWrite } from "../broker.ts";
import type { DrainEnd } from "../job/running/job_budget.ts";
import type { LogSink } from "../log.ts";
import { verdictName } from "../loop/events.ts";
import type { BudgetView, QueueView, RequestView } from "../loop/views.ts";
import type { Platform } from "../platform.ts";
import { ignoreRejection } from "../util/async.ts";
import type { QueueCounters, QueueEvents } from "./events.ts";
import {
  COUNTS,
  type Counts,
  compact,
  DRAIN_COUNTS,
  MINUTE_MS,
  type Note,
  named,
  summarize,
} from "./history/entries.ts";

/** A busy worker writes at least one note in each period of this length, in milliseconds. */
const PERIOD_MS = 10_000;
/** The most notes of a period. After a full claim, more jobs are likely, and so is a later note. */
const MAX_NOTES = { afterFullClaim: 3, otherwise: 6 } as const;
/** With this many unconfirmed notes, new counts wait. */
const MAX_UNCONFIRMED = 8;
/** So many characters identify an entry. */
const ID_LENGTH = 40;

interface RecorderDeps {
  readonly platform: Platform;
  readonly queue: BrokerQueue;
  readonly state: QueueView;
  readonly events: QueueEvents;
  readonly log?: LogSink | undefined;
  readonly budget: BudgetView | undefined;
  /** Identifies the worker or the drain, in all of its queues. */
  readonly writer: string;
}

/** A write in flight. */
interface SentHistory {
  readonly write: HistoryWrite;
  /** Call with the `history` of the reply. */
  confirm(entries: readonly string[] | undefined): void;
}

export class HistoryRecorder {
  readonly #deps: RecorderDeps;
  /** The sum of all notes so far. */
  readonly #noted: Counts = named(COUNTS, []);
  #notedJobs = "";
  #notedAt: number;
  #notes = 0;
  #connectionWaits = 0;
  /** Why the drain ends, according to the last note. Undefined before the first. */
  notedEnd: DrainEnd | null | undefined;
  #unconfirmed: Note[] = [];
  #replace: HistoryWrite["replace"];
  #periodEndsAt: number;
  #notesInPeriod = 0;
  /** When the last request was sent with jobs in hand. Its minute gets the counts of the next note. */
  #workedAt: number;

  constructor(deps: RecorderDeps) {
    this.#deps = deps;
    this.#notedAt = this.#workedAt = deps.platform.now();
    this.#periodEndsAt = this.#notedAt + PERIOD_MS;
  }

  get queueName(): string {
    return this.#deps.state.name;
  }

  /** Call when the queue's jobs keep waiting for connections. The next note takes that along. */
  countConnectionWait(): void {
    this.#connectionWaits += 1;
  }

  /** True if the store lacks counts of jobs, or a summary. */
  get isBehind(): boolean {
    const hasNews = jobsOf(this.#expectedCounters()) !== this.#notedJobs;
    return hasNews || this.#unconfirmed.length > 0 || this.#replace !== undefined;
  }

  /** Returns what to send with a request, if anything. The request is in the queue's state already. */
  sendWith({ verdicts, claim }: RequestView, now: number): SentHistory | undefined {
    const { state, events } = this.#deps;
    const hasJobs = state.heldCount > 0;
    if (hasJobs) this.#workedAt = now;
    // The polls of an idle worker do not count. Hours of them would end up in the next job's minute.
    else if (!this.isBehind) this.#noted.claims = events.counters.claims;

    const mayBeLast = verdicts.length > 0 && state.unfinishedJobs === 0;
    const isNewPeriod = now >= this.#periodEndsAt;
    const most = claim && state.claimSize.wasLastClaimFull ? MAX_NOTES.afterFullClaim : MAX_NOTES.otherwise;
    if (!isNewPeriod && !(mayBeLast && this.#notesInPeriod < most)) return undefined;
    // During a long job, a note shows that the queue still has a worker.
    const isHeartbeat = state.calls.size > 0 && now - this.#notedAt >= MINUTE_MS;
    if (!isHeartbeat && !this.isBehind) return undefined;
    if (isNewPeriod) this.#periodEndsAt = now + PERIOD_MS;
    this.#notesInPeriod = isNewPeriod ? 1 : this.#notesInPeriod + 1;
    if (state.unfinishedJobs > 0) return this.#send(null, now);
    const end = state.stoppedTaking ?? (claim ? "empty" : state.roomToClaimAt(now));
    return this.#send(typeof end === "string" ? end : "empty", now);
  }

  /** Sends a note in a request of its own. Never rejects. */
  async flush(stopped: DrainEnd | null): Promise<void> {
    const { platform, queue, state } = this.#deps;
    if (state.isRefused) return;
    try {
      await queue.exchange?.({ settle: [], renew: [], history: this.#send(stopped, platform.now()).write });
    } catch {
      // Only counts are lost.
    }
  }

  /** Call after the last verdict. Whoever ends those jobs counts them again. */
  warnOfRefusedEnds(): void {
    const { state, events, log } = this.#deps;
    const { acked, dead } = events.counters;
    const ends = this.#noted.done + this.#noted.dead - acked - dead;
    const message = "The history has counted ends that the broker did not confirm";
    try {
      if (ends > 0) ignoreRejection(log?.("warn", message, { queue: state.name, ends }));
    } catch {
      // A log that fails must not cost the report.
    }
  }

  #send(stopped: DrainEnd | null, now: number): SentHistory {
    const { platform, writer } = this.#deps;
    if (this.#unconfirmed.length < MAX_UNCONFIRMED) this.#unconfirmed.push(this.#nextNote(stopped, now));
    const last = this.#notes;
    // Readers skip all numbers below a writer's highest. So an entry repeats the unconfirmed notes.
    const write = { replace: this.#replace, add: JSON.stringify(this.#unconfirmed) };
    this.#replace = undefined;
    const confirm = (entries: readonly string[] = []): void => {
      this.#unconfirmed = this.#unconfirmed.filter(([, number]) => number > last);
      if (entries[0] === undefined) return;
      const by = summarize(entries, `${writer}.${last}`, platform.wallNow());
      this.#replace = { ifStartsWith: entries[0].slice(0, ID_LENGTH), count: entries.length, by };
    };
    return { write, confirm };
  }

  #nextNote(stopped: DrainEnd | null, now: number): Note {
    const { platform, state, events, writer } = this.#deps;
    const counters = this.#expectedCounters();
    const { received: claimed, started: jobs } = counters;
    const done = counters.acked - counters.expired;
    const all = { ...counters, ...events.times, done, claimed, jobs, connectionWaits: this.#connectionWaits };
    for (const { job } of state.requests.flatMap(({ verdicts }) => verdicts)) {
      all.runs += job.pendingEnd ? 1 : 0;
      all.runMs += job.pendingEnd?.ranMs ?? 0;
    }
    const added = COUNTS.map((name) => {
      // An expected verdict may have been lost. It is not taken back, because counters must never fall.
      const count = Math.max(0, Math.round(all[name]) - this.#noted[name]);
      this.#noted[name] += count;
      return count;
    });
    this.#notedJobs = jobsOf(counters);
    this.#notedAt = now;
    this.notedEnd = stopped;
    const number = ++this.#notes;
    const at = Math.round(platform.wallNow() - (now - this.#workedAt));
    const { budget } = this.#deps;
    if (budget === undefined) return [writer, number, at, compact(added)];
    const requests = budget.requests.used + (budget.isRemote ? 1 : 0);
    const counts = compact(DRAIN_COUNTS.map((name) => all[name]));
    return [
      writer,
      number,
      at,
      compact(added),
      [stopped, Math.floor(budget.time.elapsedMs), requests, counts],
    ];
  }

  /** Returns the counters as they will be if the requests in flight succeed. */
  #expectedCounters(): QueueCounters {
    const { events, state } = this.#deps;
    const counters = { ...events.counters };
    for (const { verdicts, claim } of state.requests) {
      if (claim !== undefined) counters.claims += 1;
      for (const { job, verdict } of verdicts)
        if (!job.traits.emitsNoEvents) counters[events.counterOf(job.delivery.id, verdictName(verdict))] += 1;
    }
    return counters;
  }
}

/** Returns a text that changes when a delivery comes or ends, or a step fails. It starts out empty. */
function jobsOf(counters: QueueCounters): string {
  const { received, acked, retried, dead, released, cancelled, lost, failedSteps } = counters;
  return received === 0
    ? ""
    : [received, acked, retried, dead, released, cancelled, lost, failedSteps].join();
}
