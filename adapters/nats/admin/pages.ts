/**
 * Lists the jobs behind a bookmark. A state consists of sections, such as the consumers of ready jobs. A
 * bookmark names a section and a position in it, so it still works when its job has left.
 *
 * @module
 */
import type { JobState, PeekedJob } from "../../../src/broker.ts";
import { LEVELS } from "../../kit/levels.ts";
import type { JetStreamApi, StoredMessage } from "../connection/jetstream_api.ts";
import { digitsOf, periodsBefore, periodTails, SHORT_TAILS } from "../delayed/subjects.ts";
import type { Consumer } from "../delivery/consumers.ts";
import type { NatsQueueState } from "../queue_state.ts";
import { lineTail } from "../streams/names.ts";
import { nextPageSize, walk } from "../streams/walk.ts";
import type { Tracking } from "../tracking/tracking.ts";
import { deadLetters } from "./dead_letters.ts";
import { byDueTime, newestFirst, type Position, positionOf } from "./ordered_reads.ts";
import { type ConsumerView, type Matches, messagesOf, shownOf } from "./peek.ts";

interface PageQuery {
  readonly state: JobState;
  readonly limit: number;
  readonly matches: Matches;
  readonly key: string | undefined;
  readonly withBodies: boolean;
  readonly after: string;
}

interface QueueView extends ConsumerView {
  /** The numbers of delayed jobs that are due, and of jobs that wait for their key's turn. */
  readonly due: number;
  readonly waiting: number;
}

interface Section {
  read(after: Position, wanted: () => number): AsyncIterable<StoredMessage[]>;
  readonly consumer?: Consumer;
  readonly hasDueJobs?: boolean;
}

/**
 * Ready jobs move to earlier sections. To see if any has, the next page needs the stream's last sequence, the
 * time, and the number of jobs that were due then.
 */
type Stamp = readonly number[];

const START: Position = { dueAt: 0, sequence: 0 };
const BOOKMARK = /^\d{1,16}(\.\d{1,16}){5}$/;

/** Returns undefined if the queue has delayed jobs whose subjects do not sort by their due time. */
export async function peekPage(
  tracking: Tracking,
  api: JetStreamApi,
  look: () => Promise<QueueView>,
  query: PageQuery,
): Promise<PeekedJob[] | undefined> {
  const { queue } = tracking;
  const { state, limit, matches, withBodies, after } = query;
  const view = state === "ready" || state === "held" ? await look() : undefined;
  const hasDueJobs = state === "ready" && view?.due !== 0;
  if ((state === "delayed" || hasDueJobs) && (await hasUnsortedJobs(queue, api))) return undefined;
  const now = state === "delayed" || hasDueJobs ? Math.floor(await queue.serverNow(api)) : 0;
  const sections = view ? sectionsOf(queue, view, query, now) : [sectionOf(queue, api, state, now)];
  const stamp = view && state === "ready" ? await stampOf(queue, view, now) : [0, 0, 0];
  const [index = 0, dueAt = 0, sequence = 0, ...last] = BOOKMARK.test(after)
    ? after.split(".").map(Number)
    : [];
  const isPassed = await hasJobPassed(queue, api, sections, index, last);

  const found: PeekedJob[] = [];
  let read = 0;
  const wanted = (): number => Math.max(1, nextPageSize(read, limit));
  for (const [at, section] of sections.entries()) {
    if (at < index && !isPassed) continue;
    for await (const page of section.read(at === index && !isPassed ? { dueAt, sequence } : START, wanted)) {
      read += page.length;
      const showing = page.map(async (stored) => {
        const job = await (state === "done"
          ? tracking.results.jobIn(api, stored)
          : shownOf(queue, api, stored, state, matches, section.consumer));
        if (job === undefined || !matches(job)) return [];
        const bookmark = [at, positionOf(stored).dueAt, stored.sequence, ...stamp].join(".");
        return { ...job, ...(!withBodies && { body: "" }), bookmark };
      });
      if (found.push(...(await Promise.all(showing)).flat()) >= limit) return found.slice(0, limit);
    }
  }
  return found;
}

function sectionOf(
  { names, store }: NatsQueueState,
  api: JetStreamApi,
  state: JobState,
  now: number,
): Section {
  return {
    async *read(after, wanted) {
      if (state === "dead") yield* deadLetters(api, names.dead, wanted(), false, after.sequence);
      else if (state === "delayed")
        yield* byDueTime(api, names, after.dueAt > now ? after : { dueAt: now, sequence: Infinity }, wanted);
      else if (await store.has(api, "done.*"))
        yield* newestFirst(api, names.state, store.subjectOf("done.*"), after.sequence || Infinity, wanted);
    },
  };
}

/** Returns the sections of the ready or held jobs. Empty ones count too, so that each keeps its number. */
function sectionsOf(
  { names, consumers }: NatsQueueState,
  view: QueueView,
  { state, key }: PageQuery,
  now: number,
): Section[] {
  const { api } = view;
  const sections: Section[] = [];
  for (const level of LEVELS) {
    for (const consumer of consumers.ofLevel(level))
      sections.push({
        consumer,
        read: (after, wanted) => messagesOf(view, consumer, state, wanted(), after.sequence),
      });
    if (state === "held") continue;
    sections.push({
      hasDueJobs: true,
      async *read(after, wanted) {
        if (view.due > 0) yield* byDueTime(api, names, after, wanted, { level, until: now });
      },
    });
  }
  if (state === "held" || view.waiting === 0) return sections;
  const line = names.subject + lineTail(key);
  return [
    ...sections,
    { read: (after, wanted) => walk(api, names.jobs, line, after.sequence + 1, wanted()) },
  ];
}

/** True if a delayed job has a short subject, or one of those that all times after the year 2109 share. */
async function hasUnsortedJobs({ names }: NatsQueueState, api: JetStreamApi): Promise<boolean> {
  const tails = [SHORT_TAILS, periodTails(digitsOf(Infinity))];
  const counts = await Promise.all(tails.map((tail) => api.countSubjects(names.jobs, names.subject + tail)));
  return counts.some((count) => count > 0);
}

async function stampOf(queue: NatsQueueState, { api, waiting, due }: QueueView, now: number): Promise<Stamp> {
  const lastSequence = waiting > 0 ? (await api.streamInfo(queue.names.jobs)).state.last_seq : 0;
  return [lastSequence, now, due > 0 ? await countDueBy(queue, api, now) : 0];
}

/** True if a job may have moved from behind a bookmark to an earlier section. */
async function hasJobPassed(
  queue: NatsQueueState,
  api: JetStreamApi,
  sections: readonly Section[],
  index: number,
  [lastSequence = 0, at = 0, due = 0]: Stamp,
): Promise<boolean> {
  // A worker has made due jobs ready.
  if (due > 0 && sections[index]?.hasDueJobs && (await countDueBy(queue, api, at)) !== due) return true;
  if (lastSequence === 0) return false;
  // A job that gets its key's turn is a new message.
  const queries = sections
    .slice(0, index)
    .flatMap(({ consumer }) =>
      consumer && consumer.kind !== "source" ? { seq: lastSequence + 1, next_by_subj: consumer.subject } : [],
    );
  return (await api.get(queue.names.jobs, queries)).some((one) => one !== undefined);
}

async function countDueBy({ names }: NatsQueueState, api: JetStreamApi, at: number): Promise<number> {
  const counting = periodsBefore(at + 1).map((digits) =>
    api.countSubjects(names.jobs, names.subject + periodTails(digits)),
  );
  return (await Promise.all(counting)).reduce((sum, count) => sum + count, 0);
}
