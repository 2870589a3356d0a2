/**
 * Watches a job through a plain subscription to the subject of its record, so workers send nothing more.
 *
 * A plain job is acked or dead-lettered without a record. So the caller polls until a record has arrived.
 *
 * @module
 */
import type { Msg } from "nats.ws";
import type { JobListener, Watch } from "../../../src/broker.ts";
import type { Timeout } from "../../kit/core.ts";
import type { NatsSession } from "../connection/session.ts";
import type { NatsQueueState } from "../queue_state.ts";
import { hasEnded, isSettling, isTracked, type JobRecord, jobRecordKey } from "./record.ts";

/** A write can arrive before the stream has stored it. Its report is repeated after these pauses. */
const REPEATS_MS: readonly number[] = [25, 100, 400];
/** The subscription downloads every write, so a larger record ends it. */
const MAX_BYTES = 32_768;
/** Further callers poll, because an account may allow only 100 subscriptions, and workers need some. */
const MAX_WATCHES = 64;

export async function watchJob(
  { names, store }: NatsQueueState,
  session: NatsSession,
  id: string,
  { endsOnly, onChange }: JobListener,
): Promise<Watch> {
  if (session.unwatchable.has(names.stateSubject)) throw new Error("This user may not watch jobs");
  if (session.watches.size >= MAX_WATCHES) return { isPolling: () => true, close: async () => {} };
  let hasRecord = false;
  let repeat: Timeout | undefined;
  const report = (repeats = 0): void => {
    const pauseMs = REPEATS_MS[repeats];
    repeat?.cancel();
    if (pauseMs !== undefined) repeat = session.timer.start(pauseMs, () => report(repeats + 1));
    onChange();
  };
  const subscription = session.subscribe(store.subjectOf(jobRecordKey({ id, uid: "*" })), (message) => {
    const record = recordIn(message);
    if (record === undefined) {
      subscription.unsubscribe();
      return report();
    }
    // After the job's end, a plain job may take its id.
    hasRecord = isTracked(record) && !hasEnded(record);
    if (!endsOnly || ((hasEnded(record) || record.state === "dead") && !isSettling(record))) report();
  });
  session.watches.add(subscription);
  const lost = (): void => onChange();
  session.onDown.add(lost);
  await session.flush();
  return {
    isPolling: () => !hasRecord || !session.isUp || subscription.isClosed(),
    async close() {
      session.onDown.delete(lost);
      session.watches.delete(subscription);
      repeat?.cancel();
      subscription.unsubscribe();
    },
  };
}

/** Returns undefined for a large record. The message of a record in parts is empty. */
function recordIn(message: Msg): JobRecord | undefined {
  try {
    return message.data.length > MAX_BYTES ? undefined : (message.json<JobRecord | null>() ?? undefined);
  } catch {
    return undefined;
  }
}
