import {
  type FollowUp,
  type GroupQuery,
  MEMBER_HEADER,
  type MemberEvent,
  type NewJob,
  type StoredGroup,
} from "../../src/broker.ts";
import {
  applyMessages,
  type GroupMessage,
  type GroupRecord,
  type GroupStorage,
  messagesOf,
  storedGroupOf,
} from "../kit/groups.ts";

interface GroupsDeps {
  /** Returns the groups of any queue. */
  groupsOf(queue: string): MemoryGroups;
  add(followUp: FollowUp): void;
  forgetDone: GroupStorage["forgetDone"];
  wallNow(): number;
}

/** The groups of one queue, and the pending jobs that will be added to it. */
export class MemoryGroups {
  readonly #groups = new Map<string, GroupRecord>();
  /** For each id of a pending job, the groups that hold such a job, by their ids. */
  readonly #pending = new Map<string, Map<string, GroupRecord>>();
  readonly #storage: GroupStorage;
  readonly #wallNow: () => number;

  constructor({ groupsOf, add, forgetDone, wallNow }: GroupsDeps) {
    this.#wallNow = wallNow;
    this.#storage = {
      add,
      forgetDone,
      get: (queue, id) => groupsOf(queue).#groups.get(id),
      set: (group) => {
        const { queue, job } = group.whenDone;
        groupsOf(group.queue).#groups.set(group.id, group);
        const pending = groupsOf(queue).#pending;
        pending.set(job.id, (pending.get(job.id) ?? new Map()).set(group.id, group));
      },
      delete: (group) => {
        const { queue, job } = group.whenDone;
        groupsOf(group.queue).#groups.delete(group.id);
        const pending = groupsOf(queue).#pending;
        pending.get(job.id)?.delete(group.id);
        if (pending.get(job.id)?.size === 0) pending.delete(job.id);
      },
    };
  }

  /** Counts what happened to a job, if it is a member. This may add a job, so call it last. */
  count({ headers }: Pick<NewJob, "headers">, event: MemberEvent): void {
    this.apply(messagesOf(headers[MEMBER_HEADER], event));
  }

  apply(messages: readonly GroupMessage[]): void {
    if (messages.length > 0) applyMessages(this.#storage, [...messages], this.#wallNow());
  }

  list(query: GroupQuery): StoredGroup[] {
    const ids =
      "id" in query
        ? [query.id]
        : [...this.#groups.keys()]
            .filter((id) => id > query.after)
            .sort()
            .slice(0, query.limit);
    return ids.flatMap((id) => this.#groups.get(id) ?? []).map(storedGroupOf);
  }

  /** Returns a group whose pending job is for this queue and has this id. */
  holding(jobId: string): GroupRecord | undefined {
    return this.#pending.get(jobId)?.values().next().value;
  }
}
