/**
 * Takes in the jobs of another queue, with records for those that need one.
 *
 * @module
 */

import { MEMBER_HEADER, type MovedBatch, type MovedJob } from "../../../src/broker.ts";
import { allEnded, byteLength, hashOf, isOtherKey, withoutTakenId } from "../../kit/core.ts";
import { levelOf } from "../../kit/levels.ts";
import { publishMessage } from "../connection/batched_requests.ts";
import type { JetStreamApi } from "../connection/jetstream_api.ts";
import { laterTail } from "../delayed/subjects.ts";
import { withFailures } from "../delivery/destination.ts";
import type { OutgoingJob } from "../enqueue/enqueue.ts";
import type { Refusal } from "../ids/holders.ts";
import { windowToKeep, withKeptWindow } from "../ids/kept_ids.ts";
import { asciiJson, HEADER, type HeaderList, ownHeaders, toNats } from "../messages/envelope.ts";
import { locationOf, newUid } from "../messages/identity.ts";
import { fitDeadLetter } from "../messages/size_limits.ts";
import type { NatsQueueState } from "../queue_state.ts";
import { levelTail, lineTail } from "../streams/names.ts";
import { isPlainText } from "../tracking/holding.ts";
import {
  hasTies,
  type JobRecord,
  jobRecordKey,
  type MoveDestination,
  startedWith,
  untracked,
} from "../tracking/record.ts";
import type { JobEntry } from "../tracking/record_store.ts";
import type { Tracking } from "../tracking/tracking.ts";

interface Arrival extends OutgoingJob {
  readonly moved: MovedJob;
}

export async function moveIn(
  tracking: Tracking,
  api: JetStreamApi,
  { id, jobs }: MovedBatch,
  moverWindowMs: number,
): Promise<number> {
  const { queue, intake, results, turns, uniqueIds } = tracking;
  const { names, store, clock } = queue;
  if (jobs.some((job) => job.dueAt !== undefined)) await queue.readClock(api);
  // Uses the stream's window, because a mover without the queue's definition knows only the default.
  const windowMs = moverWindowMs === 0 ? 0 : queue.dedupeWindowMs;
  const arrivals = jobs.map(
    (moved, at): Arrival => ({
      moved,
      job: { ...moved, saved: undefined, delayMs: moved.dueAt === undefined ? 0 : 1 },
      name: `${id}/${at}`,
      dedupeWindowMs: windowMs,
    }),
  );
  await intake.ensureStreams(api, arrivals);
  const refused = await refusedArrivals(tracking, api, arrivals);
  const accepted = arrivals.filter((one) => !refused.has(one));
  const now = clock.latest(queue.now());
  const entries = await allEnded(accepted.map((one) => prepare(queue, api, one)));
  const older = await allEnded(
    accepted.map(({ job }) => (job.dedupe ? results.entriesBesideWindow(api, job.id) : [])),
  );
  const arriving = accepted.map(async ({ moved: job, name }, at) => {
    const entry = entries[at];
    const { stream, subject, headers } = placeOf(queue, job, name, now, entry !== undefined);
    const all: HeaderList = entry
      ? [...headers, [HEADER.uid, entry.value.uid], [HEADER.turn, "0"]]
      : withFailures(headers, job.saved, queue.maxMessageBytes - byteLength(job.body));
    const ack = await publishMessage(api, {
      stream,
      subject,
      payload: job.body,
      headers: toNats(fitDeadLetter(all)),
    });
    queue.stored(subject);
    await results.forget(api, older[at] ?? [], ack, stream);
    if (entry === undefined) return;
    const identity = {
      ...job,
      uid: entry.value.uid,
      turn: 0,
      location: locationOf(names, subject, ack.sequence),
    };
    await store.update(api, entry.key, (record) => startedWith(record, identity), entry);
    if (job.unique) await uniqueIds.takeAgain(api, identity);
  });
  await allEnded(arriving);
  await allEnded<unknown>(jobs.map(({ key }) => key !== undefined && turns.advance(api, { key })));
  const counting = arrivals.map((one, at) => {
    const refusal = refused.get(one);
    if (refusal === undefined || refusal === "repeat") return 1;
    if (!isOtherKey(refusal.key, one.job.key)) return 0;
    // Another key holds its id. Its old queue deletes the job, so it would be lost without a stand-in.
    const { dueAt: _, ...moved } = one.moved;
    const standIn = { ...moved, ...withoutTakenId({ ...moved, delayMs: 0 }) };
    return moveIn(tracking, api, { id: `${id}-${at}`, jobs: [standIn] }, moverWindowMs);
  });
  return (await allEnded(counting)).reduce((sum, count) => sum + count, 0);
}

/** Returns the jobs whose kept id is taken. A dead letter takes no id, and a group needs all its members. */
async function refusedArrivals(
  { queue, takenIds, results }: Tracking,
  api: JetStreamApi,
  arrivals: readonly Arrival[],
): Promise<Map<Arrival, Refusal>> {
  const asked = arrivals
    .filter((one) => windowToKeep(one) !== undefined)
    .filter(({ moved }) => moved.diedAt === undefined && !(MEMBER_HEADER in moved.headers));
  if (asked.length === 0) return new Map();
  await queue.store.catchUp(api);
  const refused = await takenIds.refusedAmong(api, asked);
  const byId = Map.groupBy(asked, ({ job }) => job.id);
  const checking = asked
    .filter((one) => !refused.has(one))
    .map(async (one) => {
      const { id } = one.job;
      const first = byId.get(id)?.[0] as Arrival;
      const done = await results.holderAmong(api, await results.entriesOf(api, id));
      const holder = done ?? (first === one ? undefined : first.job);
      if (holder) refused.set(one, (await takenIds.isRepeat(api, one)) ? "repeat" : holder);
    });
  await allEnded(checking);
  return refused;
}

/** Stores the data that must be there when a worker gets the job. Returns undefined for a plain job. */
async function prepare(
  { store, options }: NatsQueueState,
  api: JetStreamApi,
  arrival: Arrival,
): Promise<JobEntry | undefined> {
  const { moved: job, name } = arrival;
  const windowMs = windowToKeep(arrival);
  const { saved, signals, wait, key, unique } = job;
  const isFindable = options.index || windowMs !== undefined || (job.dedupe && job.dueAt !== undefined);
  if (!isFindable && isPlainText(saved) && !(signals ?? wait ?? key ?? unique) && !hasTies(job))
    return undefined;
  const first = untracked({ ...job, uid: withKeptWindow(newUid(hashOf(name), job.dedupe), windowMs) });
  const awaited = job.diedAt === undefined ? wait?.names : undefined;
  const record: JobRecord = { ...first, saved, signals, awaited, children: wait?.children };
  return store.update<JobRecord>(api, jobRecordKey(record), (stored) => (stored ? undefined : record), null);
}

function placeOf(
  queue: NatsQueueState,
  job: MovedJob,
  name: string,
  now: number,
  isTracked: boolean,
): MoveDestination {
  const { names } = queue;
  const { priority, attempts, enqueuedAt, dueAt = 0, diedAt, error = "" } = job;
  const level = levelOf(priority);
  const headers: HeaderList = [
    [HEADER.messageId, `moved:${name}`],
    [HEADER.id, job.id],
    [HEADER.attempts, String(attempts)],
    [HEADER.enqueuedAt, String(enqueuedAt)],
    ...ownHeaders(job),
  ];
  if (diedAt !== undefined)
    return {
      stream: names.dead,
      subject: names.deadSubject,
      headers: [...headers, [HEADER.priority, priority], [HEADER.error, asciiJson(error)]],
    };
  if (dueAt <= now && job.key !== undefined)
    return {
      stream: names.jobs,
      subject: names.subject + lineTail(job.key),
      headers: [...headers, [HEADER.priority, priority]],
    };
  const tail =
    dueAt > now ? laterTail({ dueAt, level }, name.replace("/", "-"), isTracked) : levelTail(level);
  return { stream: names.jobs, subject: names.subject + tail, headers };
}
