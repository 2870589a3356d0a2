/**
 * Hides some of a queue's jobs from the calls by id.
 *
 * @module
 */
import {
  type BrokerQueue,
  type Delivery,
  type FullQueue,
  isFullQueue,
  type JobState,
  MOST_SIGNALS_LENGTH,
} from "../broker.ts";
import { IdTakenError } from "../errors.ts";
import { shownId } from "../names.ts";
import { ALL_STATES, NOT_DONE } from "../port/states.ts";

export type IsVisible = (job: Pick<Delivery, "headers" | "key">) => boolean;

/**
 * Returns a queue that treats a hidden job or group as unknown. Each write first looks up the job that it
 * would change, and is sent only if that job is visible. The port has no write with such a condition.
 */
export function withVisibleJobs(queue: BrokerQueue, isVisible: IsVisible): BrokerQueue {
  if (!isFullQueue(queue)) return queue;
  const find: typeof queue.find = async (id, states, options) => {
    const job = await queue.find(id, states, options);
    if (job === undefined || isVisible(job)) return job;
    // The caller's own job may have had this id before.
    const others = (states ?? ALL_STATES).filter((state) => state !== job.state);
    return others.length === 0 ? undefined : find(id, others, options);
  };
  const hasHidden = async (id: string, state: JobState): Promise<boolean> => {
    const oldest = await queue.find(id, [state]);
    const job = oldest && isVisible(oldest) ? await queue.find(id, [state], { newestFirst: true }) : oldest;
    return job !== undefined && !isVisible(job);
  };
  /** Writes if the visible job is in one of these states. Otherwise returns its state. */
  const change = async (
    id: string,
    states: readonly JobState[],
    write: () => Promise<JobState | undefined>,
  ): Promise<JobState | undefined> => {
    const job = await find(id);
    if (job === undefined || !states.includes(job.state)) return job?.state;
    // If the visible job ends before the write arrives, the broker takes the next one with this id.
    if (!(await Promise.all(NOT_DONE.map((state) => hasHidden(id, state)))).includes(true)) return write();
    const what = `Cannot change job ${JSON.stringify(shownId(id))} of queue ${queue.name}`;
    const why =
      "a job of another key has this id too. Use bulk with the filter key, and put the key into new ids";
    throw new IdTakenError(`${what}: ${why}`, queue.name, [shownId(id)]);
  };
  const groups: typeof queue.groups = async (query) =>
    (await queue.groups(query)).filter(({ whenDone }) => !("id" in query) || isVisible(whenDone.job));
  const guarded: Partial<FullQueue> = {
    find,
    groups,
    // Of the jobs with one id, only some may be visible.
    cancelsAll: false,
    cancel: (id) => change(id, NOT_DONE, () => queue.cancel(id)),
    runNow: (id, ifDueAt) => change(id, ["delayed", "dead"], () => queue.runNow(id, ifDueAt)),
    forget: async (id) => (await find(id, ["done"])) !== undefined && queue.forget(id),
    deleteDead: async (id) => !(await hasHidden(id, "dead")) && queue.deleteDead(id),
    async signal(id, name, value, ...rest) {
      const job = await queue.find(id);
      if (job === undefined) {
        // The broker may know that the job has ended. A job that has come meanwhile has no room for this.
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
