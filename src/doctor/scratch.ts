/**
 * The queue that one check uses, and what a conformance case needs to run in it.
 *
 * @module
 */
import type { Broker, BrokerQueue, ClaimRequest, Delivery, NewJob, QueueSettings } from "../broker.ts";
import { type Diagnostics, type ScratchName, scratchName } from "../diagnostics.ts";
import type { Platform } from "../platform.ts";
import { sleep } from "../util/async.ts";
import { that } from "./cases/assert.ts";
import type { Handles, SharedContext } from "./cases/shared.ts";
import { LONG_MS, leaseId } from "./cases/steps.ts";

export const SCRATCH_SETTINGS: QueueSettings = {
  leaseMs: LONG_MS,
  requestTimeoutMs: 10_000,
  dedupeWindowMs: LONG_MS,
};

/** How long a job or a wake-up may take to arrive, in milliseconds. */
export const WAIT_MS = 5_000;

/** The lease of a scratch queue, in milliseconds. It outlasts a check whose requests nearly time out. */
const LEASE_MS = 300_000;

/** A sound broker needs far fewer claims in any check. A faulty one could keep a case's loop going. */
const MAX_CLAIMS = 100;

export interface Surroundings {
  readonly broker: Broker;
  readonly platform: Platform;
  readonly diagnostics: Diagnostics;
  /** The most that `broker.requests` may reach before the clean-up. */
  readonly lastRequest: number;
  readonly signal: AbortSignal | undefined;
}

export interface Scratch extends SharedContext, Surroundings {
  readonly name: ScratchName;
  /** The ids that `deleteScratch` needs. */
  readonly ids: ReadonlySet<string>;
  /** True if the broker replied so late that a case has proved nothing. */
  wasLate(): boolean;
}

/** Returns a new scratch queue. The first call of `open` creates it, and later calls return it again. */
export function newScratch(surroundings: Surroundings, shortMs: number): Scratch {
  const { broker, platform, lastRequest, signal } = surroundings;
  const name = scratchName(platform.wallNow(), platform.random());
  const ids = new Set<string>();
  let claims = 0;
  let isLate = false;
  let opening: Promise<Handles> | undefined;

  const beforeCall = (method: PropertyKey, [first, jobs]: unknown[]): void => {
    signal?.throwIfAborted();
    that(broker.requests < lastRequest && claims < MAX_CLAIMS, "the check did not come to an end");
    if (method === "claim") {
      claims += 1;
      ids.add((first as ClaimRequest).leaseId);
    } else if (method === "enqueue") {
      ids.add(first as string);
      for (const { id, dedupe } of jobs as NewJob[]) if (dedupe) ids.add(id);
    }
  };
  const open = async (settings?: Partial<QueueSettings>): Promise<Handles> => {
    const queue = observed(
      broker.queue(name, { ...SCRATCH_SETTINGS, leaseMs: LEASE_MS, ...settings }),
      beforeCall,
    );
    await queue.open();
    return { queue, other: queue };
  };
  const passMs = (ms: number): Promise<void> => sleep(platform, ms, signal);
  return {
    ...surroundings,
    name,
    ids,
    shortMs,
    wasLate: () => isLate,
    open: (settings) => (opening ??= open(settings)),
    fresh: () => platform.randomId(),
    passMs,
    passShort: () => passMs(shortMs * 1.1),
    stopwatch(ms) {
      // An adapter may have to estimate its server's clock.
      const sureUntil = platform.now() + ms * 0.9;
      return () => (isLate = platform.now() >= sureUntil);
    },
    async takeDue(queue, count) {
      const all: Delivery[] = [];
      for (let polls = 0; polls < 5 && all.length < count; polls += 1) {
        if (polls > 0) await passMs(WAIT_MS / 4);
        all.push(...(await queue.claim({ leaseId: leaseId(), max: count, waitMs: 0 })).deliveries);
      }
      return all;
    },
  };
}

/** Returns the queue with a function that runs before each of its methods. */
function observed(queue: BrokerQueue, before: (method: PropertyKey, args: unknown[]) => void): BrokerQueue {
  // The queue itself cannot be the target, because it may be frozen.
  return new Proxy({} as BrokerQueue, {
    get(_, key) {
      const member: unknown = Reflect.get(queue, key);
      if (typeof member !== "function") return member;
      return async (...args: unknown[]) => {
        before(key, args);
        return await member.apply(queue, args);
      };
    },
  });
}
