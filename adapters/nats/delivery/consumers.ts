/**
 * The consumers that deliver a queue's jobs, and what is known about each without asking the server.
 *
 * A queue has up to two for each priority: one for new jobs, and one for released jobs, which go first. The
 * server does not announce jobs that return to a consumer after a lease, so the adapter polls for those.
 * Under a rate, jobs with an urgent signal get a third one.
 *
 * @module
 */
import { LEVELS, type Level, priorityOf } from "../../kit/levels.ts";
import type { NatsSession } from "../connection/session.ts";
import type { NatsSource } from "../options.ts";
import { levelTail, type QueueNames, returnedTail, urgentTail } from "../streams/names.ts";

/**
 * How long an announced job counts although a pull found nothing, in milliseconds. Consumers see a message
 * late.
 */
const NEWS_HOLD_MS = 50;
/** The pause before the first poll for jobs that others hold, in milliseconds. It doubles. */
const FIRST_PROBE_MS = 100;
/** The shortest time between two checks of a consumer that delivers again, in milliseconds. */
const CHECK_AGAIN_MS = 1_000;

/** A durable pull consumer. */
export class Consumer {
  readonly level: Level;
  /** `returned` has released jobs. `source` belongs to a stream of the user's. */
  readonly kind: "main" | "returned" | "urgent" | "source";
  readonly stream: string;
  readonly name: string;
  /** The subject of its jobs. Empty for a source. */
  readonly subject: string;
  /** The connection over which it was last checked. */
  seenOver: NatsSession | undefined;
  /** When that was, in milliseconds. */
  seenAt = Number.NEGATIVE_INFINITY;
  /**
   * The most messages of a pull, as of that check. The server can set a limit when it creates the consumer.
   */
  maxBatch: number = Number.POSITIVE_INFINITY;
  /** The highest stream sequence that was ever held here. */
  newest = 0;
  /** True if a pull would probably bring something. */
  ready = false;
  /** When to poll for jobs that others held and that may have come back. `Infinity` if there are none. */
  probeAt = Number.POSITIVE_INFINITY;
  /** From when on an empty pull is followed by a check. */
  checkAt = Number.NEGATIVE_INFINITY;
  /** Set while a pull waits that its claim has left behind. Resolves at its end. */
  leftPull: Promise<void> | undefined;
  #misses = 0;
  #gotJobAt = Number.NEGATIVE_INFINITY;

  constructor(level: Level, kind: Consumer["kind"], stream: string, name: string, subject: string) {
    this.level = level;
    this.kind = kind;
    this.stream = stream;
    this.name = name;
    this.subject = subject;
  }

  /** Call when a job came in. */
  gotJob(now: number): void {
    this.ready = true;
    this.#gotJobAt = now;
    this.#misses = 0;
  }

  /**
   * Call when a message was delivered again: a worker died, or the consumer now waits for acks for less than
   * a lease.
   */
  deliveredAgain(now: number): void {
    if (now - this.seenAt >= CHECK_AGAIN_MS) this.seenOver = undefined;
  }

  /** Call when a pull brought less than was asked for. What is left, if anything, is held by others. */
  ranShort(now: number, longestMs: number, wasCheck: boolean): void {
    if (wasCheck) this.checkAt = now + longestMs;
    this.ready = now - this.#gotJobAt < NEWS_HOLD_MS;
    this.probeAt = now + Math.min(longestMs, FIRST_PROBE_MS * 2 ** Math.min(this.#misses, 20));
    this.#misses += 1;
  }

  /** Call with how many messages the stream has for it, held ones included. */
  counted(messages: number, sentAt: number): void {
    // The count may lack a job that came in after its request was sent.
    this.ready = messages > 0 || this.#gotJobAt >= sentAt;
    this.probeAt = Number.POSITIVE_INFINITY;
    if (messages === 0) this.#misses = 0;
  }
}

/** The consumers of a queue, by level, within a level in the order in which they are served. */
export class Consumers {
  readonly all: readonly Consumer[];
  readonly urgent: readonly Consumer[];
  readonly source: Consumer | undefined;
  /** The one at which idle claims wait. */
  readonly primary: Consumer;

  constructor(names: QueueNames, source: NatsSource | undefined) {
    const all: Consumer[] = [];
    for (const level of LEVELS) {
      const priority = priorityOf(level);
      const returned = names.subject + returnedTail(level);
      all.push(
        new Consumer(
          level,
          "urgent",
          names.jobs,
          `eddy_urgent_${priority}`,
          names.subject + urgentTail(level),
        ),
      );
      all.push(new Consumer(level, "returned", names.jobs, `eddy_returned_${priority}`, returned));
      all.push(new Consumer(level, "main", names.jobs, `eddy_${priority}`, names.subject + levelTail(level)));
      if (level === 1 && source !== undefined) {
        all.push(new Consumer(1, "source", source.stream, source.consumer, ""));
      }
    }
    this.all = all;
    this.urgent = all.filter(({ kind }) => kind === "urgent");
    this.source = all.find(({ kind }) => kind === "source");
    this.primary = all.find(
      (consumer) => consumer.kind === (source ? "source" : "main") && consumer.level === 1,
    ) as Consumer;
  }

  bySubject(subject: string): Consumer | undefined {
    return this.all.find((consumer) => consumer.subject === subject);
  }

  ofLevel(level: Level): Consumer[] {
    return this.all.filter((consumer) => consumer.level === level);
  }

  /** True if no other consumer has jobs. */
  get onlyPrimary(): boolean {
    for (const consumer of this.all) if (consumer.ready && consumer !== this.primary) return false;
    return true;
  }

  /** When the next consumer is to be polled. */
  get nextProbeAt(): number {
    let next = Number.POSITIVE_INFINITY;
    for (const consumer of this.all) if (consumer !== this.primary) next = Math.min(next, consumer.probeAt);
    return next;
  }

  /** Call when each consumer has to be checked again. */
  forget(): void {
    for (const consumer of this.all) consumer.seenOver = undefined;
  }
}
