/**
 * Delays. RabbitMQ has none, but it can move messages on after a fixed time.
 *
 * A delay is a sum of steps: 125 ms, 250 ms, 500 ms, and so on. Each step has a queue where messages wait
 * that long, and an exchange in front of it. The routing key says for each step whether the message waits
 * there: `1.0.1.0.….emails` waits 125 + 500 ms. From each step it goes on to the next smaller one, and from
 * the last one to its queue. All queues share the steps, so their number does not grow.
 *
 * @module
 */
import type { AMQPChannel } from "@cloudamqp/amqp-client";

const SHORTEST_STEP_MS = 125;

/** The longest step lasts 48 days. RabbitMQ has none that is twice as long. */
const STEPS = 26;

/** The longest delay, in milliseconds: about 97 days. */
export const LONGEST_DELAY_MS = SHORTEST_STEP_MS * (2 ** STEPS - 1);

/** The exchange that hands due jobs to their queues. */
export const DUE_EXCHANGE = "eddy.due";

/** Keeps due jobs whose queue was deleted. They would hold up all others. */
const LOST = "eddy.due.lost";

function nameOf(step: number): string {
  return `eddy.delay.${SHORTEST_STEP_MS * 2 ** step}`;
}

/** Returns a queue's name as one word of a routing key. Otherwise `b` would also get the jobs of `a.b`. */
export function toWord(queue: string): string {
  return queue.replaceAll(".", "~");
}

/** Returns where to publish a delayed job. The delay is rounded up to 125 ms. */
export function delayRouteOf(queue: string, delayMs: number): { exchange: string; key: string } {
  const units = Math.ceil(delayMs / SHORTEST_STEP_MS);
  const bits = units.toString(2).padStart(STEPS, "0").split("").reverse();
  return { exchange: nameOf(longestStep(delayMs)), key: `${bits.join(".")}.${toWord(queue)}` };
}

function longestStep(delayMs: number): number {
  return Math.floor(Math.log2(Math.ceil(delayMs / SHORTEST_STEP_MS)));
}

/** Makes the steps that delays of this length need. */
export async function declareDelays(channel: AMQPChannel, delayMs: number): Promise<void> {
  await channel.exchangeDeclare(LOST, "fanout");
  await channel.queueDeclare(LOST, {}, { "x-queue-type": "classic" });
  await channel.queueBind(LOST, LOST, "");
  await channel.exchangeDeclare(DUE_EXCHANGE, "topic", {}, { "alternate-exchange": LOST });
  for (let step = 0; step <= longestStep(delayMs); step += 1) {
    const name = nameOf(step);
    const next = step === 0 ? DUE_EXCHANGE : nameOf(step - 1);
    const skipped = "*.".repeat(step);
    await Promise.all([
      channel.exchangeDeclare(name, "topic"),
      channel.queueDeclare(
        name,
        {},
        {
          "x-queue-type": "quorum",
          // The client writes a number below 2³² with 32 bits and a sign, so the longest step would be
          // negative.
          "x-message-ttl": BigInt(SHORTEST_STEP_MS * 2 ** step),
          "x-dead-letter-exchange": next,
          "x-dead-letter-strategy": "at-least-once",
          "x-overflow": "reject-publish",
        },
      ),
      channel.queueBind(name, name, `${skipped}1.#`),
      channel.exchangeBind(next, name, `${skipped}0.#`),
    ]);
  }
}
