/**
 * A producer's methods that connect when they are called.
 *
 * @module
 */
import { Producer } from "../../src/enqueue/producer.ts";
import type { Host } from "./host.ts";

/** The methods of a {@linkcode Producer}. */
export interface ProducerMethods extends Omit<Producer, "with"> {
  /** Returns methods that enqueue within your own database transaction. */
  with(transaction: object): ProducerMethods;
}

export function lazyProducer(produce: Host["produce"]): ProducerMethods {
  const methods = Object.getOwnPropertyNames(Producer.prototype)
    .filter((name) => name !== "constructor")
    .map((name) => [
      name,
      (...args: unknown[]) => produce((producer) => Reflect.get(producer, name).apply(producer, args)),
    ]);
  return {
    ...Object.fromEntries(methods),
    with: (transaction) => lazyProducer((work) => produce((producer) => work(producer.with(transaction)))),
  };
}
