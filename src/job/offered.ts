import type { Broker, BrokerQueue } from "../broker.ts";
import { notSupported } from "../errors.ts";

/**
 * Returns an optional method of a broker or of its queue.
 *
 * @throws {NotSupportedError} when the broker does not have it.
 */
export function offered<Args extends unknown[], Result>(
  broker: Broker,
  owner: Broker | BrokerQueue,
  capability: string,
  method: ((...args: Args) => Promise<Result>) | undefined,
): (...args: Args) => Promise<Result> {
  if (method !== undefined) return method.bind(owner);
  throw notSupported(broker, capability, "");
}
