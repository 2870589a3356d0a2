/**
 * The RabbitMQ broker: queues of RabbitMQ 3.10 or later, over AMQP.
 *
 * - Each claim has a channel of its own, and its jobs are the unacked messages of that channel. When the
 *   channel closes, because the lease, the connection or RabbitMQ's patience has ended, they go to others.
 * - A retry, a release and a dead letter publish a copy, and then ack the original. RabbitMQ cannot change a
 *   message, and it would count a returned one as an attempt.
 * - `delays.ts` describes the queues in which delayed jobs wait.
 *
 * `docs/reference/brokers/rabbitmq.md` says what RabbitMQ cannot promise.
 *
 * @module
 */
import { AMQPClient } from "@cloudamqp/amqp-client";
import { BaseRabbitMqBroker, type RabbitMqBrokerOptions } from "./broker.ts";

/**
 * Two connections to RabbitMQ, one of them for publishing. The first requests open them.
 *
 * @example
 * ```ts
 * const broker = new RabbitMqBroker({ url: "amqp://user:password@localhost" });
 * ```
 */
export class RabbitMqBroker extends BaseRabbitMqBroker {
  /**
   * Does no I/O.
   *
   * @throws {InvalidOptionError} if an option is unknown, or the URL cannot be used.
   */
  constructor(options: RabbitMqBrokerOptions) {
    super(AMQPClient, options);
  }
}
