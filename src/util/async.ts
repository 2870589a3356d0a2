/**
 * Deadlines, delays and other helpers for promises.
 *
 * @module
 */

import { BrokerError, noError } from "../errors.ts";
import type { Platform } from "../platform.ts";
import { doubledMs, jittered } from "./jitter.ts";

/**
 * Returns the result of `work`, or rejects with a {@linkcode BrokerError} after `ms`. Adapters have deadlines
 * of their own. This one makes sure that a faulty adapter cannot block its caller.
 *
 * @param late returns the error for a timeout, if the broker is not to blame.
 */
export function withDeadline<T>(
  platform: Platform,
  ms: number,
  broker: string,
  verb: string,
  work: Promise<T>,
  late?: () => Error,
): Promise<T> {
  return new Promise<T>((resolve, reject) => {
    const cancel = platform.setTimer(ms, () => {
      const within = `within ${Math.max(0, Math.round(ms))} ms`;
      reject(
        late?.() ?? new BrokerError(broker, verb, `The ${broker} broker did not answer ${verb} ${within}`),
      );
    });
    work.then(
      (value) => {
        cancel();
        resolve(value);
      },
      (error: unknown) => {
        cancel();
        reject(asError(error));
      },
    );
  });
}

/**
 * Resolves after this time, or when the signal is aborted.
 *
 * @param onStart receives a function that ends the sleep early.
 */
export function sleep(
  platform: Platform,
  ms: number,
  signal?: AbortSignal,
  onStart?: (end: () => void) => void,
): Promise<void> {
  return new Promise((resolve) => {
    const end = (): void => {
      cancel();
      signal?.removeEventListener("abort", end);
      resolve();
    };
    const cancel = platform.setTimer(signal?.aborted ? 0 : ms, end);
    signal?.addEventListener("abort", end);
    onStart?.(end);
  });
}

/** Resolves when `work` has resolved or rejected, or after `ms`. */
export function settledWithin(platform: Platform, ms: number, work: Promise<unknown>): Promise<void> {
  return new Promise((resolve) => {
    const cancel = platform.setTimer(ms, resolve);
    const finish = () => {
      cancel();
      resolve();
    };
    work.then(finish, finish);
  });
}

/** Returns what was thrown as an `Error`. */
export function asError(thrown: unknown): Error {
  try {
    if (thrown instanceof Error) return thrown;
  } catch {
    // Some values throw when they are read.
  }
  return new Error(noError(thrown));
}

/** True if a value can be awaited. */
export function isPromise<T>(value: T | Promise<T>): value is Promise<T> {
  return typeof (value as { then?: unknown } | null | undefined)?.then === "function";
}

/** Ignores what a user's callback returned. If that is a promise, its rejection does not end the process. */
export function ignoreRejection(answer: unknown): void {
  if (isPromise(answer)) answer.then(undefined, () => {});
}

/**
 * Returns a random delay in whole milliseconds, between 0 and `baseMs * 2^(attempt - 1)`, and at most
 * `maxMs`. Workers that failed together then don't all return together ("full jitter", Marc Brooker, AWS,
 * 2015).
 *
 * @param attempt 1 for the first failure.
 * @param random a number in [0, 1).
 */
export function fullJitter(attempt: number, random: number, baseMs: number, maxMs: number): number {
  return Math.floor(jittered(doubledMs(attempt, baseMs, maxMs), random));
}

/**
 * Returns the delay after so many broker errors in a row: at most 100 ms, then twice that, up to `longestMs`.
 */
export function brokerBackoffMs(failures: number, random: number, longestMs = 10_000): number {
  return fullJitter(failures, random, 100, longestMs);
}

/** Makes a call that takes this many requests. Workers add their deadline and their budget. */
export type Send = <T>(verb: string, call: () => Promise<T>, requests?: number) => Promise<T>;

/** Calls `run` so that its requests are charged to no job, even if a handler led to the call. */
export function outsideHandlers<T>({ requestMeter }: Platform, run: () => T): T {
  return requestMeter === undefined ? run() : requestMeter.intercept(undefined, run);
}

/** Like `Promise.all`, but rejects only when all have ended, so that no work goes on unseen. */
export async function allEnded<T>(promises: readonly (T | Promise<T>)[]): Promise<T[]> {
  await Promise.allSettled(promises);
  return Promise.all(promises);
}
