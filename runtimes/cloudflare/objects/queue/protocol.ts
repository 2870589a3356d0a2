/**
 * How a Worker calls the object that keeps a queue: one method, which names the queue and the broker's verb.
 *
 * Errors travel as data, because a thrown error arrives with little more than its message.
 *
 * @module
 */
import { QUEUE_METHODS, type QueueMethod } from "../../../../adapters/kit/wrap_queue.ts";
import {
  MAX_JOB_BYTES,
  MAX_VALUE_BYTES,
  OBJECT_BROKER,
} from "../../../../adapters/sqlite/connection/durable_object_driver.ts";
import type { OutboxBatch } from "../../../../adapters/sqlite/enqueue/outbox.ts";
import type { BrokerLimits, FullQueue, NewJob, QueueSettings } from "../../../../src/broker.ts";
import { BrokerError, BrokerRefusedError } from "../../../../src/errors.ts";

/** The verbs that an object accepts. It does not offer the watch of a whole queue. */
export const OBJECT_VERBS: readonly QueueMethod[] = QUEUE_METHODS.filter((method) => method !== "watch");

export type ObjectVerb = QueueMethod;

/** The names under which Workers of the previous release send some verbs. They call during a deploy. */
export const NEWER_VERBS = {
  commit: "exchange",
  unseenSignals: "exchange",
  replacesDone: "enqueue",
  cancelsAll: "cancel",
} as const;

/** The arguments of one `forget`. The verb `forgetMany` has a list of them. */
export type ForgetArguments = Parameters<FullQueue["forget"]>;

export interface CallDepth {
  /** The call's level of nesting, if an object makes it. See shared/events.ts. */
  readonly depth?: number;
}

/** One call. Everything in it can be cloned, except the functions of `watchJob`. */
export interface ObjectCall extends CallDepth {
  readonly queue: string;
  readonly settings: QueueSettings;
  readonly verb: ObjectVerb | keyof typeof NEWER_VERBS | "deleteScratch" | "forgetMany";
  readonly args: readonly unknown[];
}

/** True if a call usually makes a job ready. */
export function mayAddWork({ verb, args }: ObjectCall): boolean {
  if (verb !== "enqueue" && verb !== "replacesDone") return verb === "signal";
  return Array.isArray(args?.[1]) && args[1].some((job?: NewJob) => job?.delayMs === 0);
}

interface ObjectFailure {
  readonly kind: "refused" | "failed" | "range";
  readonly verb: string;
  readonly message: string;
  /** See `BrokerError`. */
  readonly unchanged?: boolean;
}

export type ObjectAnswer =
  { readonly ok: true; readonly value: unknown } | { readonly ok: false; readonly error: ObjectFailure };

/** The stub of the object that keeps a queue. */
export interface QueueObjectStub {
  eddy(call: ObjectCall): Promise<ObjectAnswer>;
}

/** The same stub, as the objects of other queues use it. */
export interface FollowUpReceiver {
  eddyFollowUps(batch: OutboxBatch & CallDepth): Promise<ObjectAnswer>;
}

/**
 * The limits of a queue in an object. They are smaller than for SQLite elsewhere, because an object has 128
 * MB of memory, a row may have 2 MB and a response 32 MB.
 */
export function objectLimits(leaseMs: number): BrokerLimits {
  return Object.freeze<BrokerLimits>({
    maxBatch: 100,
    maxEnqueue: 1_000,
    maxInFlight: Number.POSITIVE_INFINITY,
    maxBodyBytes: MAX_VALUE_BYTES,
    maxJobBytes: MAX_JOB_BYTES,
    leaseMs,
  });
}

/**
 * Returns a thrown value as data. The message of an unexpected error is left out, because it could quote a
 * job's body.
 */
export function toObjectFailure(error: unknown, verb: string): ObjectFailure {
  if (error instanceof BrokerError) {
    const kind = error instanceof BrokerRefusedError ? "refused" : "failed";
    return { kind, verb: error.verb, message: error.message, unchanged: error.unchanged };
  }
  if (error instanceof RangeError) return { kind: "range", verb, message: error.message };
  const name = error instanceof Error ? error.name : typeof error;
  return { kind: "failed", verb, message: `Cannot ${verb}: the queue's Durable Object failed with ${name}` };
}

/** Returns the error that a failure stands for. */
function fromObjectFailure(failure: ObjectFailure): Error {
  if (failure.kind === "range") return new RangeError(failure.message);
  const kind = failure.kind === "refused" ? BrokerRefusedError : BrokerError;
  return new kind(OBJECT_BROKER, failure.verb, failure.message, { unchanged: failure.unchanged === true });
}

/**
 * Waits for a call for at most `ms`, and returns its value. Errors of the runtime are replaced by our
 * own, without their text.
 */
export function replyTo(call: Promise<ObjectAnswer>, verb: string, ms: number): Promise<unknown> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => reject(failed(verb, `did not answer within ${ms} ms`)), ms);
    call.then(
      (answer) => {
        clearTimeout(timer);
        if (answer.ok) resolve(answer.value);
        else reject(fromObjectFailure(answer.error));
      },
      (error: unknown) => {
        clearTimeout(timer);
        reject(unreachable(verb, error));
      },
    );
  });
}

function unreachable(verb: string, error: unknown): BrokerError {
  // Callers recognise Cloudflare's limit by the words in parentheses.
  if (error instanceof Error && /Too many (subrequests|API requests)/i.test(error.message)) {
    return failed(verb, "was not called, because this invocation has no request left (Too many subrequests)");
  }
  if (error instanceof Error && /depth limit exceeded/i.test(error.message))
    return failed(verb, "was not called, because too many calls of Workers and objects are nested");
  const { overloaded, durableObjectReset } = (error ?? {}) as Record<string, unknown>;
  if (overloaded === true) return failed(verb, "is overloaded; split the jobs over more queues", true);
  return failed(verb, durableObjectReset === true ? "was restarted" : "could not be reached, or failed");
}

function failed(verb: string, why: string, overloaded = false): BrokerError {
  const message = `Cannot ${verb}: the queue's Durable Object ${why}`;
  return new BrokerError(OBJECT_BROKER, verb, message, { overloaded });
}
