/**
 * The events of a Durable Object: its calls and its alarms.
 *
 * Cloudflare charges all work of an object to its newest event. Each event renews the limits of requests and
 * processor time. The object's own calls are nested in that event, and Cloudflare refuses a 17th level. An
 * alarm begins at the first level, so an object that runs out of either asks for an alarm.
 *
 * @module
 */
import type { LimitRenewal } from "../../../../src/loop/budget/renewed_limits.ts";
import { envContext } from "../../../platform/cloudflare/env_context.ts";

/** The level of a call from a Worker. */
const FROM_WORKER = 2;
/** The deepest level of Eddy's calls. The rest is for callers that it cannot see, and for handlers. */
const MAX_DEPTH = 10;

/** Holds the events of the object in which a handler runs. */
export const objectContext = envContext("object");

interface LocalObject {
  readonly name: string;
  poke(queues?: readonly string[]): void;
}

export class ObjectEvents implements LimitRenewal {
  /** Set if the object runs drains. Its own handlers poke it without a request. */
  localObject: LocalObject | undefined;
  onRenewed: (() => void) | undefined;
  /** Called after `onRenewed`, if the event was asked for. */
  onGranted: (() => void) | undefined;
  /** When an event was asked for, in Unix milliseconds. `Infinity` if none is wanted. */
  wantedAt = Number.POSITIVE_INFINITY;
  readonly #wakeBy: (at: number) => void;
  readonly #wallNow: () => number;
  #depth = FROM_WORKER;
  #next: PromiseWithResolvers<void> | undefined;
  #endAlarm: (() => void) | undefined;

  /** @param wakeBy makes the alarm go off by this time. */
  constructor(wakeBy: (at: number) => void, wallNow: () => number) {
    this.#wallNow = wallNow;
    this.#wakeBy = wakeBy;
  }

  /** Call at the start of each event, with its level. */
  began(depth: number = FROM_WORKER): void {
    const next = this.#next;
    this.#depth = depth;
    this.#next = undefined;
    this.wantedAt = Number.POSITIVE_INFINITY;
    this.onRenewed?.();
    if (next === undefined) return;
    next.resolve();
    this.onGranted?.();
  }

  /** Begins an alarm's event. It ends with `work`, or when another is wanted: alarms do not overlap. */
  alarm(work: () => Promise<void> | undefined): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#endAlarm = resolve;
      this.began(1);
      Promise.resolve(work()).then(resolve, reject);
    });
  }

  renew(): Promise<void> {
    if (this.#next === undefined) {
      this.#next = Promise.withResolvers();
      this.wantedAt = this.#wallNow();
      this.#wakeBy(this.wantedAt);
      this.#endAlarm?.();
    }
    return this.#next.promise;
  }

  /** Calls an object as soon as that is not nested too deeply. `send` gets the level of the call. */
  async nested<T>(send: (depth: number) => Promise<T>): Promise<T> {
    while (this.#depth >= MAX_DEPTH) await this.renew();
    return await send(this.#depth + 1);
  }
}
