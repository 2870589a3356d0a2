/**
 * The constructor of {@linkcode Producer} that earlier releases taught.
 *
 * @module
 */
import { Producer as CurrentProducer, type ProducerDeps } from "../producer/producer.ts";

/** Enqueues, finds and manages the jobs of one broker. */
export class Producer extends CurrentProducer {
  /**
   * @throws {InvalidOptionError} when an option is unknown, missing or cannot be used.
   * @deprecated Use `createJobs()` of `eddy/app`, which has the same methods.
   */
  constructor(deps: ProducerDeps) {
    super(deps);
  }

  override with(transaction: object): Producer {
    // Programs may test the result with `instanceof`.
    return Object.setPrototypeOf(super.with(transaction), Producer.prototype);
  }
}
