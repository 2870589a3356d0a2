/**
 * The errors for a state stream that a limit of the account or a missing permission withholds.
 *
 * @module
 */
import { BrokerError, BrokerRefusedError } from "../../kit/core.ts";
import { type JetStreamApi, JetStreamError } from "../connection/jetstream_api.ts";

/** The verbs of workers. A `BrokerRefusedError` would end the worker, with all its other queues. */
const WAITING_VERBS: ReadonlySet<string> = new Set(["open", "claim", "settle", "write schedules"]);

/** A worker lacks the state stream of one queue. It runs its other queues, and keeps trying this one. */
export class NoStateError extends BrokerError {
  /** Workers read this in `isAccountLimit`. */
  readonly isLimit = true;
}

/** True if the error stays until an operator grants a permission, raises a limit or changes the stream. */
export function isRefusal(error: unknown): error is BrokerError {
  if (error instanceof BrokerRefusedError || error instanceof NoStateError) return true;
  return error instanceof JetStreamError && error.isLimit;
}

/** Adds the name and the purpose of the stream to a refusal, which has the cause and the cure. */
export function stateRefusal({ verb }: JetStreamApi, stream: string, { message }: BrokerError): BrokerError {
  const text = `${message}. The queue needs the stream ${stream} for ids, keys, limits, schedules and saved work`;
  const Refusal = WAITING_VERBS.has(verb) ? NoStateError : BrokerRefusedError;
  return new Refusal("nats", verb, text);
}
