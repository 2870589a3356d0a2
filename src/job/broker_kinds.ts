/**
 * Refuses by name what a broker cannot do.
 *
 * @module
 */
import { type Broker, type BrokerQueue, type FullQueue, isFullBroker, isFullQueue } from "../broker.ts";
import { notSupported } from "../errors.ts";

interface Target {
  readonly broker: Pick<Broker, "name">;
  readonly queue: BrokerQueue;
}

/**
 * @param feature is named in the error, such as "signals".
 * @throws {NotSupportedError} if the broker is basic.
 */
export function assertFull<T extends Target>(
  target: T,
  feature: string,
): asserts target is T & { readonly queue: FullQueue } {
  if (!isFullQueue(target.queue)) throw notSupported(target.broker, feature);
}

/** @throws {NotSupportedError} if the broker is basic, and so would ignore this option. */
export function assertFullFor(
  broker: Pick<Broker, "name" | "capabilities">,
  option: string,
  purpose: string,
): void {
  if (!isFullBroker(broker)) throw unsupportedOption(broker, option, purpose);
}

export function unsupportedOption(broker: Pick<Broker, "name">, option: string, purpose: string): Error {
  return notSupported(broker, `${option}, which is set ${purpose}`, "Leave it out, or use another broker");
}

/**
 * Returns the queue for a call of a method that some basic brokers have too.
 *
 * @throws {NotSupportedError} if the queue lacks it.
 */
export function queueWith<Name extends "sizes" | "peek" | "clear" | "redrive" | "pause" | "resume">(
  { broker, queue }: Target,
  name: Name,
): Pick<FullQueue, Name> {
  if (queue[name] === undefined) throw notSupported(broker, name === "sizes" ? "counting jobs" : name, "");
  return queue as FullQueue;
}
