/**
 * Sends the follow-up jobs in an object's outbox to the objects of their queues.
 *
 * Each route has one batch in flight, which keeps its order, and a backoff of its own. The relay never gives
 * up. While follow-ups wait, the alarm is set, so they also arrive after a restart.
 *
 * @module
 */

import type {
  FollowUpOutbox,
  FollowUpRoute,
  OutboxBatch,
} from "../../../../adapters/sqlite/enqueue/outbox.ts";
import { BrokerError, describeThrown, InvalidOptionError } from "../../../../src/errors.ts";
import type { LogSink } from "../../../../src/log.ts";
import type { CancelTimer, Platform } from "../../../../src/platform.ts";
import { jittered } from "../../../../src/util/jitter.ts";
import type { ObjectContext, ObjectNamespace } from "../../types.ts";

/** The longest call of another object, in milliseconds. */
export const SEND_TIMEOUT_MS = 5_000;

/** The longest time that a caller waits for the outbox, in milliseconds. */
const FLUSH_MS = 1_000;

/** The pauses after a failed call, in milliseconds. */
const RETRY_MS = { least: 250, overloaded: 10_000, most: 300_000 } as const;

/** Failures are logged as errors once follow-ups have waited this long, in milliseconds. */
const STUCK_MS = 60_000;

/**
 * On the free plan an event may make 1,000 calls of Cloudflare's services, apart from its 50 other requests.
 * After a burst the relay slows down and its batches grow. So it makes at most 700 in an event of 15 minutes.
 */
const PACE = { burst: 250, gapMs: 2_000 } as const;

interface OutboxRelayOptions {
  readonly outbox: FollowUpOutbox;
  /** The id of this object. */
  readonly sender: string;
  readonly platform: Pick<Platform, "wallNow" | "setTimer" | "random">;
  /** Resolves when the batch is in its queue. Rejects after {@linkcode SEND_TIMEOUT_MS} at the latest. */
  readonly send: (batch: OutboxBatch) => Promise<unknown>;
  /** Makes the alarm go off by this time, in Unix milliseconds. */
  readonly wakeBy: (at: number) => void;
  /** Must not throw. */
  readonly log: LogSink;
  /** Receives what is logged as an error. */
  readonly failed?: (error: unknown) => void;
}

interface WaitingRoute {
  readonly route: FollowUpRoute;
  /** The time of its next call, in Unix milliseconds. */
  dueAt: number;
  isSending: boolean;
}

export class OutboxRelay {
  readonly #options: OutboxRelayOptions;
  /** The routes with follow-ups. Undefined until the outbox was read. */
  #waiting: Map<string, WaitingRoute> | undefined;
  readonly #calls = new Set<Promise<unknown>>();
  #callsInEvent = 0;
  #lastCallAt = 0;
  #isInAlarm = false;
  #isQueued = false;
  #cancelTimer: CancelTimer | undefined;
  #dueAt = Number.POSITIVE_INFINITY;

  constructor(options: OutboxRelayOptions) {
    this.#options = options;
  }

  /** The latest time for the alarm, in Unix milliseconds. `Infinity` if the outbox is empty. */
  get dueAt(): number {
    return this.#dueAt;
  }

  /** Call when a follow-up was added. It is sent when the transaction has ended, unless that rolls back. */
  added(): void {
    if (this.#isQueued) return;
    this.#isQueued = true;
    queueMicrotask(() => {
      this.#isQueued = false;
      this.#sendDue(true);
    });
  }

  /** Call at the start of each call of the object. Never throws. */
  eventBegan(): void {
    this.#callsInEvent = 0;
    this.#sendDue(false);
  }

  /** Resolves when the outbox's present entries were sent, or after {@linkcode FLUSH_MS}. Never rejects. */
  async flushed(): Promise<void> {
    if (this.#calls.size === 0) return;
    const timeout = Promise.withResolvers<void>();
    const cancel = this.#options.platform.setTimer(FLUSH_MS, timeout.resolve);
    // An entry that was added during a call travels with the next one.
    await Promise.race([timeout.promise, Promise.all(this.#calls).then(() => Promise.all(this.#calls))]);
    cancel();
  }

  /** Runs the other work of an alarm. No further alarm goes off meanwhile, so a timer starts the retries. */
  async duringAlarm(work: () => Promise<void> | undefined): Promise<void> {
    this.#isInAlarm = true;
    this.eventBegan();
    try {
      await work();
    } finally {
      this.#isInAlarm = false;
      this.#cancelTimer?.();
    }
  }

  #sendDue(hasChanged: boolean): void {
    const { platform, wakeBy, log } = this.#options;
    const now = platform.wallNow();
    try {
      const waiting = this.#routes(hasChanged, now);
      for (const one of waiting) if (this.#nextCallAt(one, now) <= now) void this.#send(one, now);
      this.#dueAt = Math.min(...waiting.map((one) => this.#nextCallAt(one, now)));
    } catch (error) {
      this.#waiting = undefined;
      this.#dueAt = now + STUCK_MS;
      log("error", "Could not read the Durable Object's outbox", { error: describeThrown(error) });
      this.#options.failed?.(error);
    }
    this.#cancelTimer?.();
    if (this.#dueAt === Number.POSITIVE_INFINITY) return;
    wakeBy(this.#dueAt);
    if (this.#isInAlarm) this.#cancelTimer = platform.setTimer(this.#dueAt - now, () => this.#sendDue(false));
  }

  /** Returns the routes with follow-ups, the one that has been due for the longest time first. */
  #routes(hasChanged: boolean, now: number): WaitingRoute[] {
    if (hasChanged || this.#waiting === undefined) {
      const known = this.#waiting;
      this.#waiting = new Map(
        this.#options.outbox.routes().map((route) => {
          const key = `${route.source} ${route.target}`;
          return [key, known?.get(key) ?? { route, dueAt: now, isSending: false }];
        }),
      );
    }
    return [...this.#waiting.values()].sort((a, b) => a.dueAt - b.dueAt);
  }

  #nextCallAt({ dueAt, isSending }: WaitingRoute, now: number): number {
    // The object may be ended before the reply arrives.
    if (isSending) return now + SEND_TIMEOUT_MS;
    return this.#callsInEvent < PACE.burst ? dueAt : Math.max(dueAt, this.#lastCallAt + PACE.gapMs);
  }

  async #send(waiting: WaitingRoute, now: number): Promise<void> {
    waiting.isSending = true;
    this.#callsInEvent += 1;
    this.#lastCallAt = now;
    const call = this.#sendBatch(waiting.route, now);
    this.#calls.add(call);
    const pauseMs = await call;
    this.#calls.delete(call);
    waiting.dueAt = this.#options.platform.wallNow() + pauseMs;
    waiting.isSending = false;
    this.#sendDue(true);
  }

  /** Sends the oldest follow-ups of a route. Returns the pause before its next call, in milliseconds. */
  async #sendBatch(route: FollowUpRoute, now: number): Promise<number> {
    const { outbox, sender, send, platform, log } = this.#options;
    let waitedMs = STUCK_MS;
    try {
      const batch = { ...route, sender, entries: outbox.oldest(route, now) };
      waitedMs = batch.entries[0]?.waitedMs ?? 0;
      await send(batch);
      outbox.remove(batch);
      return 0;
    } catch (error) {
      // The pause grows with the age of the oldest job. Unlike a count in memory, that survives an eviction.
      const grownMs = Math.round(jittered(Math.min(waitedMs, RETRY_MS.most), platform.random(), 0.5));
      const isOverloaded = error instanceof BrokerError && error.overloaded;
      const retryInMs = Math.max(grownMs, isOverloaded ? RETRY_MS.overloaded : RETRY_MS.least);
      log(
        waitedMs < STUCK_MS ? "warn" : "error",
        "Could not send follow-up jobs to the Durable Object of their queue. They are kept and sent again",
        { queue: route.source, to: route.target, waitedMs, retryInMs, error: describeThrown(error) },
      );
      if (waitedMs >= STUCK_MS) this.#options.failed?.(error);
      return retryInMs;
    }
  }
}

/**
 * Returns the stub of the target's object. Its namespace is the one in which the source's name leads to this
 * object. That also shows that objects are named after their queues.
 *
 * @throws {InvalidOptionError} if there is no such namespace. A guess could give jobs to the wrong tenant.
 */
export function findObject(ctx: ObjectContext, env: unknown, { source, target }: FollowUpRoute): unknown {
  const namespace = [...Object.values(env ?? {}), ...Object.values(ctx.exports ?? {})]
    .filter(isNamespace)
    .find((one) => String(one.idFromName(source)) === String(ctx.id));
  if (namespace !== undefined) return namespace.get(namespace.idFromName(target));
  throw new InvalidOptionError(
    `Cannot find the Durable Object of queue ${target}: this object is not named after its queue ${source}, or the Worker has no binding for its class. Pass objectOf to queueObject`,
  );
}

function isNamespace(binding: unknown): binding is ObjectNamespace {
  const { idFromName, fetch } = (binding ?? {}) as Record<string, unknown>;
  // A service binding seems to have every method, and calling one sends a request.
  return typeof idFromName === "function" && fetch === undefined;
}
