/**
 * Makes delayed jobs claimable when they come due.
 *
 * @module
 */

import type { JetStreamApi, StoredMessage } from "../api.ts";
import { allEnded, getMessage } from "../batched.ts";
import { listContents } from "../contents.ts";
import { readEnvelope } from "../envelope.ts";
import { makeReady } from "../parked.ts";
import type { NatsQueueState } from "../queue_state.ts";
import { hasTies } from "../tracking/record.ts";
import type { JobRecords } from "../tracking/records.ts";

/** The most jobs of a level that are moved at once. */
export const MAX_MOVED = 256;
/** The known jobs are listed anew once they exceed twice the stream's subjects by this many. */
const MAX_STALE = 1_000;

/**
 * Moves due jobs to the ready ones: publishes a copy of each, then removes the original. Any number of
 * workers may do so at once, because the server stores the copy of a delayed message only once.
 *
 * @returns true if any was due.
 * @throws {BrokerError} if the stream refused some, for example because it is full. The others were moved.
 */
export async function moveDueJobs(
  queue: NatsQueueState,
  records: JobRecords,
  api: JetStreamApi,
  wanted: number,
): Promise<boolean> {
  const { names, delayed, clock } = queue;
  await queue.readClock(api.session, api.verb, api.timeoutMs);
  if (delayed.size > 2 * queue.subjectCount + MAX_STALE) delayed.clear();
  if (delayed.needsListing(clock.earliest(queue.now())))
    delayed.learn(await listContents(queue, api, delayed.toList));
  const subjects = delayed.due(clock.earliest(queue.now()), Math.min(wanted, MAX_MOVED));
  if (subjects.length === 0) return false;
  const found = await allEnded(subjects.map((one) => getMessage(api, names.jobs, { last_by_subj: one })));
  // Another worker has moved the missing ones.
  const tracked = found.filter((one) => one !== undefined).filter((one) => needsRecord(queue, one));
  const waking = records.wake(api, tracked);
  await allEnded(
    subjects.map(async (subject, at) => {
      const parked = found[at];
      if (parked !== undefined) await (waking[tracked.indexOf(parked)] ?? makeReady(queue, api, parked));
      delayed.remove(subject);
    }),
  );
  return true;
}

/** A worker without permission for the state runs a job whose record only served its id during the delay. */
function needsRecord({ store }: NatsQueueState, { headers }: StoredMessage): boolean {
  const envelope = readEnvelope(headers);
  const { turn, request, key } = envelope;
  return turn !== undefined && !(store.isDenied && request && key === undefined && !hasTies(envelope));
}
