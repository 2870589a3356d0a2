/**
 * Hides some of a queue's jobs from the calls by id.
 *
 * @module
 */
import { type BrokerQueue, type Delivery, type JobState, MOST_SIGNALS_LENGTH } from "../broker.ts";
import { ALL_STATES } from "../port/states.ts";

export type IsVisible = (job: Pick<Delivery, "headers" | "key">) => boolean;

/**
 * Returns a queue that treats a hidden job or group as unknown. Each write first looks up the job that it
 * would change, and is sent only if that job is visible. The port has no write with such a condition.
 */
export function withVisibleJobs(given: BrokerQueue, isVisible: IsVisible): BrokerQueue {
  if (given.find === undefined) return given;
  const queue = given as Required<BrokerQueue>;
  const stateOf = async (id: string, states?: readonly JobState[]): Promise<JobState | undefined> => {
    const job = await queue.find(id, states);
    return job && isVisible(job) ? job.state : undefined;
  };
  const find: typeof queue.find = async (id, states, options) => {
    const job = await queue.find(id, states, options);
    if (job === undefined || isVisible(job)) return job;
    // The caller's own job may have had this id before.
    const others = (states ?? ALL_STATES).filter((state) => state !== job.state);
    return others.length === 0 ? undefined : find(id, others, options);
  };
  const groups: typeof queue.groups = async (query) =>
    (await queue.groups(query)).filter(({ whenDone }) => !("id" in query) || isVisible(whenDone.job));
  const guarded: Partial<BrokerQueue> = {
    find,
    groups,
    // Of the jobs with one id, only some may be visible.
    cancelsAll: false,
    async cancel(id) {
      const state = await stateOf(id);
      return state === undefined || state === "done" ? state : queue.cancel(id);
    },
    async runNow(id, ifDueAt) {
      const state = await stateOf(id);
      return state === "delayed" || state === "dead" ? queue.runNow(id, ifDueAt) : state;
    },
    forget: async (id) => (await stateOf(id, ["done"])) !== undefined && queue.forget(id),
    deleteDead: async (id) => (await stateOf(id, ["dead"])) !== undefined && queue.deleteDead(id),
    async signal(id, name, value, ...rest) {
      const job = await queue.find(id);
      if (job === undefined) {
        // The broker may know that the job has ended. A job that has come meanwhile has no room for this.
        return (await queue.signal(id, name, value, MOST_SIGNALS_LENGTH)) === "ended" ? "ended" : "unknown";
      }
      if (!isVisible(job)) return "unknown";
      return job.state === "done" ? "ended" : queue.signal(id, name, value, ...rest);
    },
    changeGroup: async (change) => (await groups({ id: change.id })).length > 0 && queue.changeGroup(change),
  };
  // A proxy of the queue itself could not replace the methods of a frozen one.
  return new Proxy(Object.create(queue) as BrokerQueue, {
    get(_, name): unknown {
      const member: unknown = Reflect.get(queue, name);
      if (member !== undefined && Object.hasOwn(guarded, name)) return Reflect.get(guarded, name);
      return typeof member === "function" ? member.bind(queue) : member;
    },
  });
}
