/**
 * Finds the pulled messages that use none of the rate. See `kit/expiry.ts`.
 *
 * @module
 */
import { willBeDropped } from "../../kit/expiry.ts";
import type { JetStreamApi } from "../connection/jetstream_api.ts";
import { identifyDelivered } from "../messages/identity.ts";
import { type PulledJob, storedMs } from "../messages/pulled_job.ts";
import { type JobRecord, jobRecordKey } from "../tracking/record.ts";
import type { ThrottledQueue } from "./throttle.ts";

/** Marks the expired messages, and moves them to the front. Returns how many they are. Never rejects. */
export async function putExpiredFirst(
  { throttle, clock, store }: ThrottledQueue,
  api: JetStreamApi,
  messages: PulledJob[],
): Promise<number> {
  if (throttle.ledger.value?.rate === undefined || clock.isUnread) return 0;
  const now = throttle.now().earliest;
  const mark = async (message: PulledJob): Promise<void> => {
    const { envelope, info, saved } = message;
    const job = { headers: envelope.headers, enqueuedAt: envelope.enqueuedAt ?? storedMs(info), saved };
    // The worker of an earlier delivery may still save a step, with which the job would run.
    if (info.delivered > 1 || !willBeDropped(job, now)) return;
    const key = jobRecordKey(identifyDelivered(message));
    const entry = envelope.turn === undefined ? undefined : await store.read<JobRecord>(api, key);
    if (willBeDropped({ ...job, saved: entry?.value.saved }, now)) message.isExpired = true;
  };
  await Promise.allSettled(messages.map(mark));
  messages.sort((a, b) => Number(!a.isExpired) - Number(!b.isExpired));
  return messages.filter(({ isExpired }) => isExpired).length;
}
