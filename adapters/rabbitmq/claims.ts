/**
 * The claims of a queue, and the leases that they hold.
 *
 * @module
 */
import type { AMQPChannel, AMQPMessage } from "@cloudamqp/amqp-client";
import type { ClaimReply, ClaimRequest } from "../../src/broker.ts";
import { BrokerRefusedError } from "../kit/core.ts";
import { REMEMBER_LEASE_MS, Remembered } from "../kit/remembered.ts";
import { closeSoon, pauseUntil, type RabbitMqConnection, replyCode, withinTimeout } from "./connection.ts";
import { MAX_PENDING_ACKS, RabbitMqLease } from "./lease.ts";
import { attemptsBefore, copied, deliveryOf, isSuspect, isUncounted } from "./message.ts";
import type { Publisher } from "./publisher.ts";
import { countReady, type Received, receive } from "./receive.ts";

/** How long a close waits for the calls in flight and for their acks, in milliseconds. */
const FINISH_MS = 5_000;

/** A claim's longest wait, the length of its lease, and the server's time to respond, in milliseconds. */
interface Times {
  readonly waitMs: number;
  readonly leaseMs: number;
  readonly timeoutMs: number;
}

export class RabbitMqClaims {
  readonly #queue: string;
  readonly #connection: RabbitMqConnection;
  readonly #publisher: Publisher;
  readonly #known = new Remembered<RabbitMqLease>(REMEMBER_LEASE_MS);
  readonly #held = new Set<RabbitMqLease>();
  readonly #inFlight = new Set<Promise<unknown>>();
  /** True if the server may have held acks back. Leases that have not ended do not count. */
  #hadManyAcks = false;
  #isClosing = false;
  /** False for a quorum queue with a single active consumer, which refuses `basic.get`. */
  #canGet: boolean | undefined;

  constructor(queue: string, connection: RabbitMqConnection, publisher: Publisher) {
    this.#queue = queue;
    this.#connection = connection;
    this.#publisher = publisher;
  }

  /** Returns a lease that lasts, or one that ended lately. */
  lease(id: string): RabbitMqLease | undefined {
    return this.#known.get(id, Date.now());
  }

  async claim(request: ClaimRequest, { waitMs, leaseMs, timeoutMs }: Times): Promise<ClaimReply> {
    // A lease is remembered after its end, and was last seen when it began.
    this.#known.keepFor(leaseMs + REMEMBER_LEASE_MS);
    const known = this.lease(request.leaseId);
    if (known !== undefined) {
      await known.claim;
      await this.renew(known.id, leaseMs);
      return { deliveries: known.deliveries };
    }
    const lease = new RabbitMqLease(request.leaseId, (ended, channel) => {
      this.#held.delete(ended);
      this.#hadManyAcks ||= ended.hasManyAcks;
      this.#connection.reuse(channel);
    });
    this.#known.set(lease.id, lease, Date.now());
    // A claim that got stuck must end, because its copies wait for it.
    lease.claim = withinTimeout(
      "claim",
      waitMs + timeoutMs,
      this.track(this.#take(lease, request, { waitMs, leaseMs, timeoutMs })),
    );
    try {
      return await lease.claim;
    } catch (error) {
      this.#known.delete(lease.id);
      if (replyCode(error) === 404) await this.#publisher.forget(this.#queue);
      throw error;
    } finally {
      lease.claim = undefined;
    }
  }

  /** Extends a lease. Returns false if it has ended. */
  async renew(id: string, leaseMs: number): Promise<boolean> {
    const lease = this.lease(id);
    if (lease === undefined || !(await lease.renew(leaseMs))) return false;
    this.#known.set(id, lease, Date.now());
    return true;
  }

  /** Releases the jobs of a claim whose reply the worker did not wait for. */
  async abandon(id: string, timeoutMs: number): Promise<void> {
    const lease = this.lease(id) ?? new RabbitMqLease(id, () => {});
    this.#known.set(id, lease, Date.now());
    await lease.claim?.catch(() => {});
    await lease.abandon((message) => this.#copy([message], timeoutMs));
  }

  /** Makes `close` wait for this work. */
  track<T>(work: Promise<T>): Promise<T> {
    const forget = () => this.#inFlight.delete(work);
    this.#inFlight.add(work);
    work.then(forget, forget);
    return work;
  }

  /** Waits until the server has all verdicts, and stops all clocks. */
  async close(): Promise<void> {
    this.#isClosing = true;
    await pauseUntil(
      FINISH_MS,
      Promise.allSettled(this.#inFlight).then(() => this.#flushAcks()),
    );
    for (const lease of this.#held) lease.stop();
  }

  /** AMQP does not confirm acks. But a queue answers `basic.get` only when it has stored all earlier ones. */
  async #flushAcks(): Promise<void> {
    if (!this.#hadManyAcks && ![...this.#held].some((lease) => lease.hasManyAcks)) return;
    const channel = await this.#connection.channel();
    const message = await channel.basicGet(this.#queue, { noAck: false });
    if (message !== null) await this.#release(channel, [message], FINISH_MS);
    await countReady(channel, this.#queue);
  }

  async #take(lease: RabbitMqLease, request: ClaimRequest, times: Times): Promise<ClaimReply> {
    const { waitMs, leaseMs, timeoutMs } = times;
    await this.#publisher.declare(this.#queue);
    const channel = await this.#connection.channel();
    const canGet = this.#canGet;
    const getMs = Math.min(timeoutMs, leaseMs) / 2;
    const isOver = () => this.#isClosing || request.signal?.aborted === true;
    try {
      const received = await receive(channel, this.#queue, {
        max: request.max,
        waitMs,
        canGet,
        getMs,
        isOver,
      });
      this.#canGet ??= true;
      if (received.messages[0]?.properties.headers?.["x-stream-offset"] !== undefined)
        throw streamError(this.#queue);
      const { messages, hasMore } = await this.#countAttempts(channel, received, timeoutMs);
      if (!this.#isClosing && this.lease(lease.id) === lease) {
        this.#held.add(lease);
        lease.hold(channel, messages, leaseMs);
        const deliveries = messages.map((message) => deliveryOf(message, lease.id));
        return { deliveries, ...(hasMore && { nextDueMs: 0 }) };
      }
      await this.#release(channel, messages, timeoutMs);
    } catch (error) {
      // Returns the messages that came.
      closeSoon(channel);
      if (replyCode(error) === 540) throw streamError(this.#queue);
      if (replyCode(error) !== 405 || canGet === false) throw error;
      this.#canGet = false;
      return this.#take(lease, request, times);
    }
    // The channel stays open, because it may still hold back acks of the release.
    this.#connection.reuse(channel);
    throw new Error(this.#isClosing ? "the broker is closed" : "it took too long and was given up");
  }

  /**
   * Replaces jobs of a lost worker by copies that count the attempt, if the queue itself does not count.
   * Otherwise a job that kills its worker would come again forever. Returns the other messages.
   */
  async #countAttempts(channel: AMQPChannel, received: Received, timeoutMs: number): Promise<Received> {
    const lost = received.messages.filter(isUncounted);
    if (lost.length === 0) return received;
    await this.#copy(lost, timeoutMs);
    await Promise.all(lost.map(({ deliveryTag }) => channel.basicAck(deliveryTag)));
    return { messages: received.messages.filter((message) => !lost.includes(message)), hasMore: true };
  }

  /** Releases all messages of a channel that no lease holds. */
  async #release(channel: AMQPChannel, messages: readonly AMQPMessage[], timeoutMs: number): Promise<void> {
    const last = messages.at(-1);
    if (last === undefined) return;
    await this.#copy(messages, timeoutMs);
    await channel.basicAck(last.deliveryTag, true);
    this.#hadManyAcks ||= messages.length > MAX_PENDING_ACKS;
    await countReady(channel, this.#queue);
  }

  /** Publishes copies for which this delivery does not count as an attempt. */
  #copy(messages: readonly AMQPMessage[], timeoutMs: number): Promise<void> {
    const copies = messages.map((message) => ({
      body: message.body ?? "",
      properties: copied(message, { attempts: attemptsBefore(message), suspect: isSuspect(message) }),
      delayMs: 0,
    }));
    return this.#publisher.publish(this.#queue, copies, timeoutMs);
  }
}

function streamError(queue: string): BrokerRefusedError {
  const why = `${queue} is a stream, which keeps finished jobs. Use another queue`;
  return new BrokerRefusedError("rabbitmq", "claim", `Cannot claim: ${why}`);
}
