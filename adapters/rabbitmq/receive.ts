/**
 * Takes messages from a queue without costing other messages an attempt.
 *
 * When a consumer is cancelled, a quorum queue takes back the messages on their way to it and counts their
 * delivery, as if a worker had crashed. So a claim only starts a consumer that a backlog will fill. It polls
 * an empty queue, and fetches the messages of a short one with `basic.get`.
 *
 * @module
 */
import type { AMQPChannel, AMQPMessage } from "@cloudamqp/amqp-client";
import type { ClaimRequest } from "../../src/broker.ts";
import { pauseUntil } from "./connection.ts";

/** Enough ready messages for five of the largest claims. */
const BACKLOG = 1_000;
/** The longest pause between two polls, in milliseconds. */
const POLL_MS = 100;
/** How long a consumer waits for its batch to fill, in milliseconds. */
const FILL_MS = 1_000;
const GETS_AT_ONCE = 16;

export interface Received {
  readonly messages: AMQPMessage[];
  readonly hasMore: boolean;
}

interface Wanted extends Pick<ClaimRequest, "max" | "waitMs"> {
  /** False if the queue refuses `basic.get`. Undefined before the first claim. */
  readonly canGet: boolean | undefined;
  /** How long to go on with `basic.get`, in milliseconds. Each one waits for the disk. */
  readonly getMs: number;
  /** Returns true to end the wait. */
  readonly isOver: () => boolean;
}

/** Receives up to `max` messages. Waits for up to `waitMs` if there are none. */
export async function receive(
  channel: AMQPChannel,
  queue: string,
  { max, waitMs, canGet, getMs, isOver }: Wanted,
): Promise<Received> {
  const until = performance.now() + waitMs;
  // The first claim also reads an empty queue, so that a missing permission is noticed at the start.
  let isFirst = canGet === undefined;
  for (let pauseMs = 2; ; pauseMs = Math.min(pauseMs * 1.5, POLL_MS)) {
    const { messageCount, consumerCount } = await channel.queueDeclare(queue, { passive: true });
    const ready = Math.max(messageCount, isFirst ? 1 : 0);
    // `basic.get` would ignore that another program has the queue for itself.
    const mayBeExclusive = isFirst && consumerCount === 1;
    const take: typeof get = ready >= BACKLOG || canGet === false || mayBeExclusive ? consume : get;
    isFirst = false;
    const messages = ready === 0 ? [] : await take(channel, queue, Math.min(ready, max), getMs, isOver);
    if (messages.length > 0) return { messages, hasMore: ready > messages.length };
    const leftMs = until - performance.now();
    if (leftMs > 0 && !isOver()) await pauseUntil(Math.min(pauseMs, leftMs));
    if (leftMs <= 0 || isOver()) return { messages, hasMore: false };
  }
}

export async function countReady(channel: AMQPChannel, queue: string): Promise<number> {
  return (await channel.queueDeclare(queue, { passive: true })).messageCount;
}

async function get(
  channel: AMQPChannel,
  queue: string,
  count: number,
  forMs: number,
  isOver: () => boolean,
): Promise<AMQPMessage[]> {
  const messages: AMQPMessage[] = [];
  const until = performance.now() + forMs;
  while (messages.length < count && performance.now() < until) {
    const length = Math.min(GETS_AT_ONCE, count - messages.length);
    const some = await Promise.all(Array.from({ length }, () => channel.basicGet(queue, { noAck: false })));
    messages.push(...some.filter((message) => message !== null));
    if (some.includes(null) || isOver()) break;
  }
  return messages;
}

/** Starts a consumer that may get `count` messages. Cancels it when it has them, or when no more come. */
async function consume(channel: AMQPChannel, queue: string, count: number): Promise<AMQPMessage[]> {
  const messages: AMQPMessage[] = [];
  const { promise: isFull, resolve: fill } = Promise.withResolvers<void>();
  const [, consumer] = await Promise.all([
    channel.prefetch(count),
    channel.basicConsume(queue, { noAck: false }, (message) => {
      if (messages.push(message) === count) fill();
    }),
  ]);
  // The next call on the channel reports a deleted queue or a lost connection.
  consumer.wait().then(fill, fill);
  for (const until = performance.now() + FILL_MS; messages.length < count && performance.now() < until;) {
    const before = messages.length;
    await pauseUntil(POLL_MS, isFull);
    if (messages.length > before) continue;
    // Other workers may have emptied the queue. Messages on their way arrive before this reply.
    if ((await countReady(channel, queue)) === 0 && messages.length === before) break;
  }
  await channel.basicCancel(consumer.tag);
  return messages;
}
