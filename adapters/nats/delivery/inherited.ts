/**
 * The leases of jobs that a claim has inherited from an earlier claim's pull.
 *
 * The worker counts a lease from when it sent its claim, but such a job may have been on its way by then. If
 * it left the server 2 s earlier, another worker could get it 2 s before its handler is aborted.
 *
 * @module
 */
import type { PulledJob } from "../messages/pulled_job.ts";
import type { NatsQueueState } from "../queue_state.ts";
import type { NatsClaim } from "./claim.ts";
import { IN_PROGRESS, tellServer } from "./settle.ts";

/** Restarts the server's wait for their acks. Returns the jobs that must not start. Never rejects. */
export async function renewInherited(
  queue: NatsQueueState,
  { messages, beganAt, timeoutMs }: NatsClaim,
): Promise<PulledJob[]> {
  const inherited = messages.filter(({ sentAt }) => sentAt < beganAt);
  if (inherited.length === 0) return [];
  try {
    const session = await queue.link.session("claim", timeoutMs / 4);
    const sentAt = queue.now();
    const deliveries = inherited.map((message) => ({ message, reply: message.reply }));
    await tellServer(session, deliveries, IN_PROGRESS, "claim", timeoutMs / 4);
    // Only a renewal within the lease counts.
    // The server also confirms a later one, although another worker may have the job by then.
    for (const message of inherited)
      if (queue.now() < message.sentAt + queue.leaseMs) message.sentAt = sentAt;
  } catch {
    // The jobs keep their old `sentAt`, so they are returned below and do not start.
  }
  return inherited.filter(({ sentAt }) => sentAt < beganAt);
}
