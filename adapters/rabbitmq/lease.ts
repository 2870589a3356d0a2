import type { AMQPChannel, AMQPMessage } from "@cloudamqp/amqp-client";
import type { ClaimReply, Delivery, SettleResult } from "../../src/broker.ts";
import { closeSoon } from "./connection.ts";
import { deliveryOf } from "./message.ts";

/** While a quorum queue stores this many acks, their channel holds others back. A close drops those. */
export const MAX_PENDING_ACKS = 32;

/**
 * The jobs of one claim. They have a channel of their own: when it closes, for whatever reason, the server
 * gives them to other workers.
 */
export class RabbitMqLease {
  readonly id: string;
  /** The claim, until it has ended. Its result would keep all bodies in memory. */
  claim: Promise<ClaimReply> | undefined;
  #channel: AMQPChannel | undefined;
  /** The unsettled messages by their tokens, in the order of their delivery. */
  readonly #held = new Map<string, AMQPMessage>();
  readonly #verdicts = new Map<string, Promise<SettleResult>>();
  readonly #onEnd: (lease: RabbitMqLease, channel: AMQPChannel) => void;
  #timer: ReturnType<typeof setTimeout> | undefined;
  #acksSent = 0;
  #acked: string[] = [];
  #acking: Promise<void> | undefined;

  /** @param onEnd gets the channel, which is closed unless all jobs were settled. */
  constructor(id: string, onEnd: (lease: RabbitMqLease, channel: AMQPChannel) => void) {
    this.id = id;
    this.#onEnd = onEnd;
  }

  get isHeld(): boolean {
    return this.#held.size > 0 && this.#channel?.closed === false;
  }

  /** True if the server may not have passed all acks on to the queue. */
  get hasManyAcks(): boolean {
    return this.#acksSent > MAX_PENDING_ACKS;
  }

  get deliveries(): Delivery[] {
    return this.isHeld ? [...this.#held.values()].map((message) => deliveryOf(message, this.id)) : [];
  }

  hold(channel: AMQPChannel, messages: readonly AMQPMessage[], leaseMs: number): void {
    this.#channel = channel;
    for (const message of messages) this.#held.set(String(message.deliveryTag), message);
    if (messages.length === 0) this.#onEnd(this, channel);
    else this.#expireIn(channel, leaseMs);
  }

  /** Extends the lease. Returns false if it has ended. */
  async renew(leaseMs: number): Promise<boolean> {
    const channel = this.#channel;
    if (channel === undefined || !this.isHeld) return false;
    await reached(channel);
    if (!this.isHeld) return false;
    this.#expireIn(channel, leaseMs);
    return true;
  }

  /**
   * Settles a delivery, once.
   *
   * @param copy publishes what is left of the job, before its message is deleted.
   */
  settle(token: string, copy: (message: AMQPMessage) => Promise<void>): Promise<SettleResult> {
    const known = this.#verdicts.get(token);
    if (known !== undefined) return known;
    const message = this.#held.get(token);
    if (message === undefined || !this.isHeld) return Promise.resolve("lost");
    const verdict = this.#settle(token, message, copy);
    this.#verdicts.set(token, verdict);
    verdict.catch(() => this.#verdicts.delete(token));
    return verdict;
  }

  /** Settles the deliveries that have no verdict. Later verdicts for them are lost. */
  async abandon(copy: (message: AMQPMessage) => Promise<void>): Promise<void> {
    const tokens = [...this.#held.keys()].filter((token) => !this.#verdicts.has(token));
    await Promise.all(tokens.map((token) => this.settle(token, copy)));
    for (const token of tokens) this.#verdicts.delete(token);
  }

  /** Stops the clock, because the connection is about to close. */
  stop(): void {
    clearTimeout(this.#timer);
  }

  async #settle(
    token: string,
    message: AMQPMessage,
    copy: (message: AMQPMessage) => Promise<void>,
  ): Promise<SettleResult> {
    await copy(message);
    this.#acked.push(token);
    // Verdicts that come together are sent together.
    this.#acking ??= Promise.resolve().then(() => this.#ack());
    await this.#acking;
    return "done";
  }

  async #ack(): Promise<void> {
    const acked = new Set(this.#acked);
    this.#acked = [];
    this.#acking = undefined;
    const channel = this.#channel as AMQPChannel;
    // One ack for all messages up to here.
    let upTo = 0;
    for (const [token, { deliveryTag }] of this.#held) {
      if (!acked.has(token)) break;
      upTo = deliveryTag;
    }
    const tags = [...acked].map(Number).filter((tag) => tag > upTo);
    // The server splits an ack by consumer, and each `basic.get` counts as one.
    const hasConsumer = Boolean(this.#held.get(String(upTo))?.consumerTag);
    this.#acksSent += hasConsumer ? tags.length + 1 : acked.size;
    await Promise.all([
      ...(upTo > 0 ? [channel.basicAck(upTo, true)] : []),
      ...tags.map((tag) => channel.basicAck(tag)),
      reached(channel),
    ]);
    for (const token of acked) this.#held.delete(token);
    if (this.#held.size > 0) return;
    this.stop();
    this.#onEnd(this, channel);
  }

  #expireIn(channel: AMQPChannel, leaseMs: number): void {
    this.stop();
    this.#timer = setTimeout(() => {
      closeSoon(channel);
      this.#onEnd(this, channel);
    }, leaseMs);
  }
}

/** Resolves when the server has read everything that was sent over a channel. */
async function reached(channel: AMQPChannel): Promise<void> {
  await channel.prefetch(1);
}
