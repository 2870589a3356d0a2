/**
 * Keeps dead letters in Cloudflare Queues for longer than the retention period.
 *
 * @module
 */

import { describeThrown } from "../../src/errors.ts";
import type { LogSink } from "../../src/log.ts";
import { LONGEST_DELAY_S } from "./cloudflare_queues.ts";
import { copyOf } from "./pushed_jobs.ts";
import type { Retention } from "./retention.ts";
import type { MessageBatch, QueueBinding } from "./types.ts";

/**
 * Replaces each message by a copy in the same queue, whose retention period begins anew. The copy is
 * delivered after half of the period, which leaves the other half for outages.
 */
export async function renewDeadLetters(
  { queue, messages }: MessageBatch,
  binding: QueueBinding,
  retention: Retention,
  log: LogSink,
): Promise<void> {
  const delaySeconds = Math.min(Math.floor(retention.ms / 2_000), LONGEST_DELAY_S);
  for (const message of messages) {
    try {
      await binding.sendBatch([{ ...copyOf(message), delaySeconds }]);
      message.ack();
    } catch (error) {
      log("error", `Could not renew a dead letter: ${describeThrown(error)}`, { queue, job: message.id });
      // Cloudflare's default of three retries fits into the second half.
      message.retry({ delaySeconds: Math.floor(delaySeconds / 4) });
    }
  }
}
