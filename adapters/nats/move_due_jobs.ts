/**
 * Makes delayed jobs claimable when they come due.
 *
 * @module
 */

import { JetStreamApi } from "./api.ts";
import { allEnded } from "./batched.ts";
import { hasTurn, makeReady } from "./parked.ts";
import type { NatsQueueState } from "./queue_state.ts";
import type { NatsSession } from "./session.ts";
import type { JobRecords } from "./tracking/records.ts";

/** How many jobs are moved at once. */
const AT_ONCE = 256;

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
  session: NatsSession,
  timeoutMs: number,
): Promise<boolean> {
  await queue.readClock(session, "claim", timeoutMs);
  const { names, delayed } = queue;
  const api = new JetStreamApi(session, "claim", timeoutMs);
  if (delayed.hasGrown) await delayed.prune(() => api.subjects(names.jobs, `${names.subject}.later.>`));
  const startedAt = queue.now();
  const subjects = queue.delayed.due(queue.clock.earliest(startedAt), AT_ONCE);
  if (subjects.length === 0) return false;
  const found = await api.newest(names.jobs, subjects);
  await allEnded(
    subjects.map(async (subject, at) => {
      const parked = found[at];
      // Otherwise another worker has moved it.
      if (parked !== undefined)
        await (hasTurn(parked) ? records.wake(api, parked) : makeReady(queue, api, parked));
      delayed.remove(subject);
    }),
  );
  return true;
}
