/**
 * Publishes jobs, and makes the queues and exchanges that they need.
 *
 * @module
 */
import type { AMQPChannel, AMQPProperties } from "@cloudamqp/amqp-client";
import type { RawBody } from "../../src/broker.ts";
import { absentError } from "../kit/checked_queue.ts";
import { BrokerError, BrokerRefusedError, NotSupportedError } from "../kit/core.ts";
import { closeSoon, LateError, type RabbitMqConnection, replyCode } from "./connection.ts";
import { DUE_EXCHANGE, declareDelays, delayRouteOf, LONGEST_DELAY_MS, toWord } from "./delays.ts";

/** The client keeps a buffer for each message that is on its way. */
const MAX_ON_THE_WAY = 64;

/** A message to publish. */
interface OutgoingMessage {
  readonly body: RawBody;
  readonly properties: AMQPProperties;
  readonly delayMs: number;
}

/**
 * Returns a queue's name in RabbitMQ. It is the user's, so that other programs can fill the queue. Only names
 * that are reserved for dead letters, delays or the server get `~` for their dots.
 */
export function storedName(queue: string): string {
  return /^(?:eddy|amq)\.|\.dead$/.test(queue) ? toWord(queue) : queue;
}

/** Returns the name of the queue that has the dead letters of another one. */
export function deadName(queue: string): string {
  return `${queue}.dead`;
}

export class Publisher {
  readonly #connection: RabbitMqConnection;
  #session: Promise<Session> | undefined;

  constructor(connection: RabbitMqConnection) {
    this.#connection = connection;
  }

  /** Waits for calls of this publisher. After a silent timeout, the next one gets a new connection. */
  within<T>(verb: string, timeoutMs: number, work: Promise<T>): Promise<T> {
    return this.#connection.orDrop(verb, timeoutMs, work);
  }

  /** Makes a queue and the one for its dead letters. Existing ones stay as they are. */
  async declare(queue: string): Promise<void> {
    const { declared } = await this.#open();
    // The server confirms a second declaration while it still makes the queue, and then rejects its messages.
    const declaring = declared.get(queue) ?? this.#declareBoth(queue);
    declared.set(queue, declaring);
    await declaring.catch((error) => {
      if (declared.get(queue) === declaring) declared.delete(queue);
      throw error;
    });
  }

  async #declareBoth(queue: string): Promise<void> {
    // Classic, because a quorum queue may drop letters that were looked at too often.
    await this.#declareOne(deadName(queue), { "x-queue-type": "classic" });
    await this.#declareOne(queue, {
      "x-queue-type": "quorum",
      // With a limit, jobs of a lost worker return to their place. Eddy's own limit comes long before.
      "x-delivery-limit": 1000,
      "x-dead-letter-exchange": "",
      "x-dead-letter-routing-key": deadName(queue),
      "x-dead-letter-strategy": "at-least-once",
      "x-overflow": "reject-publish",
    });
  }

  /** @throws {QueueAbsentError} if the queue does not exist. */
  async assertExists(queue: string): Promise<void> {
    const channel = await this.#connection.newChannel();
    try {
      await channel.queueDeclare(queue, { passive: true });
      closeSoon(channel);
    } catch (error) {
      throw replyCode(error) === 404 ? absentError("rabbitmq", queue) : error;
    }
  }

  /** Makes the next `declare` look at the queue again. */
  async forget(queue: string): Promise<void> {
    (await this.#open()).declared.delete(queue);
  }

  /** Resolves when the server has stored all messages in the queue. */
  async publish(queue: string, messages: readonly OutgoingMessage[], timeoutMs: number): Promise<void> {
    const longest = messages.reduce((most, { delayMs }) => Math.max(most, delayMs), 0);
    if (longest > LONGEST_DELAY_MS) {
      throw new NotSupportedError(
        `Cannot delay a job by ${longest} ms: RabbitMQ delays at most ${LONGEST_DELAY_MS} ms`,
      );
    }
    const session = await this.#open();
    try {
      await this.within("enqueue", timeoutMs, session.publishAll(queue, messages, longest));
    } catch (error) {
      // A queue without a leader holds up the messages for all other queues on the same channel.
      if (error instanceof LateError) closeSoon(session.channel);
      throw error;
    }
  }

  async #open(): Promise<Session> {
    this.#session ??= this.#start();
    const opening = this.#session;
    const session = await opening.catch(() => undefined);
    if (session !== undefined && !session.channel.closed) return session;
    if (this.#session === opening) this.#session = undefined;
    return session === undefined ? opening : this.#open();
  }

  async #start(): Promise<Session> {
    const channel = await this.#connection.newChannel();
    await channel.confirmSelect();
    return new Session(channel);
  }

  async #declareOne(name: string, args: Record<string, string | number>): Promise<void> {
    // An error closes the channel.
    const channel = await this.#connection.newChannel();
    try {
      await channel.queueDeclare(name, {}, args);
      closeSoon(channel);
    } catch (error) {
      if (replyCode(error) !== 406) throw error;
      const text = String(Object(error).message);
      const fault = FAULTS.find(([pattern]) => pattern.test(text))?.[1];
      if (fault === undefined) return;
      const why = `${fault}, so jobs could get lost. Use another queue`;
      throw new BrokerRefusedError("rabbitmq", "open", `Cannot open queue ${name}: it ${why}`);
    }
  }
}

/** The server names the first argument of an existing queue that differs from Eddy's. */
const FAULTS: readonly (readonly [RegExp, string])[] = [
  [/'durable'/, "is not durable"],
  [/'auto_delete'/, "is deleted with its last consumer"],
];

/** A channel with confirms, and what was declared over it. */
class Session {
  readonly channel: AMQPChannel;
  readonly declared = new Map<string, Promise<void>>();
  /** The number of returned messages for each routing key. */
  readonly #returned = new Map<string, number>();
  /** The longest delay that has its queues and exchanges. */
  #longestDelayMs = 0;

  constructor(channel: AMQPChannel) {
    this.channel = channel;
    channel.onReturn = ({ routingKey }) => {
      this.#returned.set(routingKey, (this.#returned.get(routingKey) ?? 0) + 1);
    };
  }

  async publishAll(
    queue: string,
    messages: readonly OutgoingMessage[],
    longestDelayMs: number,
  ): Promise<void> {
    if (longestDelayMs > 0) await this.#prepareDelay(queue, longestDelayMs);
    for (let at = 0; at < messages.length; at += MAX_ON_THE_WAY) {
      const some = messages.slice(at, at + MAX_ON_THE_WAY);
      await Promise.all(some.map((message) => this.#publish(queue, message)));
    }
  }

  async #prepareDelay(queue: string, delayMs: number): Promise<void> {
    if (delayMs > this.#longestDelayMs) {
      await declareDelays(this.channel, delayMs);
      this.#longestDelayMs = delayMs;
    }
    // Each time, because others may have deleted the queue. A new one would not get its due jobs.
    await this.channel.queueBind(queue, DUE_EXCHANGE, `#.${toWord(queue)}`);
  }

  /** Resolves when the message is in a queue. */
  async #publish(queue: string, { body, properties, delayMs }: OutgoingMessage): Promise<void> {
    const { exchange, key } = delayMs > 0 ? delayRouteOf(queue, delayMs) : { exchange: "", key: queue };
    const before = this.#returned.get(key);
    await this.channel.basicPublish(exchange, key, body, properties, true);
    // The server returns a message before it confirms it.
    if (this.#returned.get(key) === before) return;
    // It may be a queue for dead letters or delays, which are made together with others.
    this.declared.clear();
    this.#longestDelayMs = 0;
    throw new BrokerError(
      "rabbitmq",
      "enqueue",
      `Cannot enqueue: queue ${queue} was deleted, or the one for its delay`,
    );
  }
}
