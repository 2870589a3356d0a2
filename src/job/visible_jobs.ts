/**
 * Hides some of a queue's jobs from the calls by id.
 *
 * @module
 */
import {
  type Broker,
  type BrokerQueue,
  type Delivery,
  type FindOptions,
  type FullQueue,
  isFullQueue,
  type JobState,
  MOST_SIGNALS_LENGTH,
  type PeekedJob,
} from "../broker.ts";
import { ALL_STATES, isUnfinished, UNFINISHED } from "../port/states.ts";
import { tiesOf } from "./groups/headers.ts";
import { cancelGroup } from "./groups/lookup.ts";
import { openExisting } from "./open_existing.ts";
import { changeFound, changeListed, takesRef } from "./refs.ts";

export type IsVisible = (job: Pick<Delivery, "headers" | "key">) => boolean;

/** Jobs move through the states in this order. So lookups in this order miss none that moves meanwhile. */
const ROUND_OF_STATES: readonly JobState[] = ["delayed", "ready", "held", "delayed"];

/**
 * Returns a queue that treats a hidden job or group as unknown. A cancel and a `runNow` look their jobs up,
 * and change them by their refs.
 */
export function withVisibleJobs(broker: Broker, queue: BrokerQueue, isVisible: IsVisible): BrokerQueue {
  if (!isFullQueue(queue)) return queue;
  const find: typeof queue.find = (id, states, options) => findWhere(queue, id, isVisible, states, options);
  const groups: typeof queue.groups = async (query) =>
    (await queue.groups(query)).filter(({ whenDone }) => !("id" in query) || isVisible(whenDone.job));
  const guarded: Partial<FullQueue> = {
    find,
    groups,
    findRefs: async (refs, withBodies) => (await queue.findRefs(refs, withBodies)).filter(isVisible),
    async cancel(id) {
      const was = await cancelWhere(queue, id, isVisible);
      const isDropped = await cancelPending(broker, queue, id, isVisible);
      return isDropped && !isUnfinished(was) ? "delayed" : was;
    },
    async runNow(id) {
      for (;;) {
        const job = (await find(id, ["delayed"])) ?? (await find(id));
        const waits = job?.state === "delayed" || job?.state === "dead";
        if (!waits || (await changeFound(queue, "run", job))) return job?.state;
      }
    },
    async forget(id, doneAt) {
      const job = await find(id, ["done"]);
      return job !== undefined && queue.forget(id, doneAt ?? job.doneAt);
    },
    async signal(id, name, value, ...rest) {
      const job = await queue.find(id);
      if (job === undefined) {
        // Only asks whether the job has ended. Reserving all room keeps the signal from a job that was
        // enqueued since the lookup, and may be hidden.
        return (await queue.signal(id, name, value, MOST_SIGNALS_LENGTH)) === "ended" ? "ended" : "unknown";
      }
      if (!isVisible(job)) return "unknown";
      return job.state === "done" ? "ended" : queue.signal(id, name, value, ...rest);
    },
    changeGroup: async (edit) => (await groups({ id: edit.id })).length > 0 && queue.changeGroup(edit),
  };
  // A proxy of the queue itself could not replace the methods of a frozen one.
  return new Proxy(Object.create(queue) as BrokerQueue, {
    get(_, name): unknown {
      if (Object.hasOwn(guarded, name)) return Reflect.get(guarded, name);
      const member: unknown = Reflect.get(queue, name);
      return typeof member === "function" ? member.bind(queue) : member;
    },
  });
}

/**
 * Like `find`, but skips the jobs that are not wanted.
 * It sees only the oldest and the newest job of each state, because a broker shows no others.
 */
async function findWhere(
  queue: FullQueue,
  id: string,
  isWanted: (job: PeekedJob) => boolean,
  states?: readonly JobState[],
  options?: FindOptions,
): Promise<PeekedJob | undefined> {
  const job = await queue.find(id, states, options);
  if (job === undefined || isWanted(job)) return job;
  if (job.state !== "done") {
    const opposite = await queue.find(id, [job.state], { newestFirst: !options?.newestFirst });
    if (opposite !== undefined && isWanted(opposite)) return opposite;
  }
  const others = (states ?? ALL_STATES).filter((state) => state !== job.state);
  return others.length === 0 ? undefined : findWhere(queue, id, isWanted, others, options);
}

/** Cancels the groups whose final jobs have this id and are visible. Returns true if there was one. */
async function cancelPending(
  broker: Broker,
  queue: FullQueue,
  id: string,
  isVisible: IsVisible,
): Promise<boolean> {
  // Otherwise this would spin: a Durable Object shows the job until the group's queue reports the cancel.
  const tried = new Set<string>();
  for (let isCancelled = false; ;) {
    const job = await queue.find(id, ["delayed"]);
    const group = job && isVisible(job) ? tiesOf(job.headers).waitsFor : undefined;
    if (group === undefined || tried.has(group.id)) return isCancelled;
    tried.add(group.id);
    if (await cancelGroup(await openExisting(broker, group.queue), group.id)) isCancelled = true;
  }
}

/** Like `cancel`, but takes only visible jobs, and none that waits for its group. */
async function cancelWhere(
  queue: FullQueue,
  id: string,
  isVisible: IsVisible,
): Promise<JobState | undefined> {
  for (;;) {
    const first = await findWhere(queue, id, isVisible);
    if (first === undefined || first.state === "done") return first?.state;
    if (tiesOf(first.headers).waitsFor) return undefined;
    if (!isUnfinished(first.state) || !takesRef(first)) {
      if (await changeFound(queue, "delete", first)) return first.state;
      continue;
    }
    const listed = await unfinishedBeside(queue, first, isVisible);
    const taken = await changeListed(queue, "delete", listed);
    if (taken.length === 0) continue;
    // The id is free now, and a new job can get the same time as the newest listed one.
    // If only one was listed, the cancel therefore spares the jobs of that time.
    const newest = Math.max(...listed.map(({ enqueuedAt }) => enqueuedAt));
    const isOld = ({ enqueuedAt }: PeekedJob): boolean =>
      enqueuedAt < newest || (enqueuedAt === newest && listed.length > 1);
    const next = (): Promise<PeekedJob | undefined> =>
      findWhere(queue, id, (job) => isVisible(job) && takesRef(job) && isOld(job), UNFINISHED);
    // Also takes the jobs that have changed their state since the listing, or that it has passed over.
    for (let job = await next(); job !== undefined; job = await next())
      if (await changeFound(queue, "delete", job)) taken.push(job);
    return UNFINISHED.find((state) => taken.some((job) => job.state === state));
  }
}

/**
 * Returns a job with the oldest and the newest visible ones of its id in each unfinished state, newest first.
 */
async function unfinishedBeside(
  queue: FullQueue,
  first: PeekedJob,
  isVisible: IsVisible,
): Promise<PeekedJob[]> {
  const { id } = first;
  const found = new Map([[first.ref, first]]);
  for (const state of ROUND_OF_STATES) {
    const oldest = await queue.find(id, [state]);
    const newest = oldest && (await queue.find(id, [state], { newestFirst: true }));
    for (const job of [oldest, newest]) if (job && isVisible(job)) found.set(job.ref, job);
  }
  return [...found.values()].sort((a, b) => b.enqueuedAt - a.enqueuedAt);
}
