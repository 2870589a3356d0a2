/**
 * A producer's methods that connect when they are called.
 *
 * @module
 */
import type { QueueRef } from "../../src/define/enqueue_options.ts";
import { Producer } from "../../src/enqueue/producer.ts";
import type { Host } from "./host.ts";

/** The methods of a {@linkcode Producer}. */
export interface ProducerMethods extends Omit<Producer, "with"> {
  /** Returns methods that enqueue within your own database transaction. */
  with(transaction: object): ProducerMethods;
}

export function lazyProducer(
  produce: Host["produce"],
  onEnqueued: (queue: QueueRef) => void,
): ProducerMethods {
  const methods = Object.getOwnPropertyNames(Producer.prototype)
    .filter((name) => name !== "constructor")
    .map((name) => [
      name,
      async (...args: unknown[]) => {
        const result = await produce((producer) => Reflect.get(producer, name).apply(producer, args));
        if (name === "enqueue" || name === "enqueueMany") onEnqueued(args[0] as QueueRef);
        return result;
      },
    ]);
  return {
    ...Object.fromEntries(methods),
    with: (transaction) =>
      lazyProducer((work) => produce((producer) => work(producer.with(transaction))), onEnqueued),
  };
}
