/**
 * Stores groups, each in one entry. `kit/groups.ts` has their rules.
 *
 * @module
 */
import type { FollowUp, GroupQuery, NewJob, StoredGroup } from "../../../src/broker.ts";
import { allEnded, isOtherKey } from "../../kit/core.ts";
import { applyMessages, type GroupMessage, type GroupRecord, storedGroupOf } from "../../kit/groups.ts";
import { batched } from "../connection/batched_requests.ts";
import type { JetStreamApi } from "../connection/jetstream_api.ts";
import type { NatsQueueState } from "../queue_state.ts";
import type { StateEntry } from "../state/store.ts";
import { fromToken, toToken } from "../streams/names.ts";
import { CountedOnce, type Receipt, type Receipts } from "./counted_once.ts";
import { type CarryOut, type HasOutbox, withEffects, withoutEffects } from "./outbox.ts";
import { keyAmong, type Results } from "./results.ts";
import { withoutRevived } from "./revived.ts";

/** The first token of a group's key. */
export const GROUP = "group";
/** `pending.JOB.GROUP` leads from the id of a pending job to its group. */
const PENDING = "pending";

export interface GroupState extends HasOutbox {
  /** Undefined once it has ended. The entry then keeps a late enqueue from opening it again. */
  readonly group?: GroupRecord | undefined;
  /** The group as it ended. Lookups show it while the outbox has its pending job. */
  readonly completed?: GroupRecord | undefined;
  readonly receipts?: Receipts | undefined;
  readonly pendingKey?: string | undefined;
}

interface Arrival {
  readonly message: GroupMessage;
  readonly receipt: Receipt | undefined;
}

type CancelledJob = Pick<NewJob, "id" | "key">;

/** The parts of another queue that a group needs. */
type GroupPeer = (queue: string) => { readonly groups: Groups; readonly queue: NatsQueueState };

export class Groups {
  readonly #queue: NatsQueueState;
  readonly #carryOut: CarryOut;
  readonly #peer: GroupPeer;
  readonly #results: Results;

  constructor(queue: NatsQueueState, carryOut: CarryOut, peer: GroupPeer, results: Results) {
    this.#queue = queue;
    this.#carryOut = carryOut;
    this.#peer = peer;
    this.#results = results;
  }

  /**
   * Applies a message to a group of any queue. Returns true if the group existed before.
   *
   * @param receipt needed for a count. All other messages may be repeated.
   */
  send(api: JetStreamApi, message: GroupMessage, receipt?: Receipt): Promise<boolean> {
    const arrival = { message, receipt: message.kind === "count" ? receipt : undefined };
    return this.#peer(message.queue).groups.#receive(api, message.id, arrival);
  }

  async list(api: JetStreamApi, query: GroupQuery): Promise<StoredGroup[]> {
    const keys = "id" in query ? [keyOf(query.id)] : await this.#queue.store.keys(api, `${GROUP}.*`);
    const { after, limit } = "id" in query ? { after: "", limit: 1 } : query;
    const ids = keys
      .map(idIn)
      .filter((id) => id > after)
      .sort();
    const found: StoredGroup[] = [];
    while (ids.length > 0 && found.length < limit) {
      for (const { group } of await this.#read(api, ids.splice(0, Math.max(limit, 32))))
        if (group !== undefined && group.home === undefined) found.push(storedGroupOf(group));
    }
    return found.slice(0, limit);
  }

  /** Returns a group that is followed by a job with this id. */
  async pendingWithId(api: JetStreamApi, id: string): Promise<GroupRecord | undefined> {
    const keys = await this.#queue.store.keys(api, `${PENDING}.${toToken(id)}.*`);
    if (keys.length === 0) return undefined;
    const states = await this.#read(api, keys.map(idIn));
    return states.map(({ group, outbox, completed }) => group ?? (outbox && completed)).find(Boolean);
  }

  /**
   * Finishes an old entry's effects. An open group is written again, so that none stays behind the sweep.
   *
   * @returns true if the entry is to be removed.
   */
  async sweep(api: JetStreamApi, entry: StateEntry<GroupState>, wasVisited: boolean): Promise<boolean> {
    const { store } = this.#queue;
    const { key, value } = entry;
    if (isLive(value) && !wasVisited) {
      await (value.outbox ? this.#finish(api, entry) : store.replace(api, key, entry, value));
      return false;
    }
    const pending = value.pendingKey === undefined ? undefined : await store.read(api, value.pendingKey);
    if (pending !== undefined && pending.revision < entry.revision) await store.remove(api, pending);
    return true;
  }

  /** Finishes the effects of clients that died. One may remove the copy of a cancelled group's pending job. */
  async finishAll(api: JetStreamApi): Promise<void> {
    const { store } = this.#queue;
    for await (const page of store.pages<GroupState>(api, `${GROUP}.*`)) {
      const entries = await withoutRevived(api, store, page, isLive);
      await allEnded(entries.map((entry) => this.#finish(api, entry)));
    }
  }

  async #read(api: JetStreamApi, ids: readonly string[]): Promise<GroupState[]> {
    const { store } = this.#queue;
    const reading = Promise.all(ids.map((id) => store.read<GroupState>(api, keyOf(id))));
    return (await withoutRevived(api, store, reading, isLive)).map(({ value }) => value);
  }

  /** Returns a group's entry for a change. Removes a revived one, which would complete again. */
  async #readToChange(api: JetStreamApi, key: string): Promise<StateEntry<GroupState> | undefined> {
    const { store } = this.#queue;
    const reading = store.read<GroupState>(api, key);
    const [entry] = await withoutRevived(api, store, Promise.all([reading]), isLive);
    const stored = await reading;
    if (stored !== undefined && entry === undefined) await store.remove(api, stored);
    return entry;
  }

  /** Members that end together count in one write. */
  readonly #receive = batched<Arrival, boolean>(async (api, id, arrivals) => {
    const { store, name } = this.#queue;
    const key = keyOf(id);
    const [opened] = arrivals.flatMap(({ message }) => ("group" in message ? message.group : []));
    const now = opened === undefined ? 0 : await this.#queue.serverNow(api);
    const pendingKey =
      opened?.whenDone.queue === name
        ? `${PENDING}.${toToken(opened.whenDone.job.id)}.${toToken(id)}`
        : undefined;
    if (pendingKey !== undefined) await store.put(api, pendingKey, null);
    const known = await this.#readToChange(api, key);
    if (known === undefined && opened === undefined) await store.catchUp(api);

    const once = new CountedOnce(api, (queue) => this.#peer(queue).queue.store);
    let existed = false;
    const change = async (state: GroupState | undefined): Promise<GroupState | undefined> => {
      existed = state?.group !== undefined;
      // A group that has moved away may move back.
      const opens = opened !== undefined && (state === undefined || opened.moving === "in");
      if (!existed && !opens) return undefined;
      const { fresh, receipts } = await once.sift(
        arrivals.flatMap(({ receipt }) => receipt ?? []),
        state?.receipts,
      );
      const messages = arrivals
        .filter(({ receipt }) => !receipt || fresh.delete(receipt.id))
        .map(({ message }) => message);
      const cancelledJobs: CancelledJob[] = [];
      const changed = messages.reduce<GroupState>(
        (next, message) => applied(next, message, now, cancelledJobs),
        {
          pendingKey,
          ...state,
          receipts,
        },
      );
      for (const { id, key } of cancelledJobs) {
        const entries = await this.#results.entriesBesideWindow(api, id);
        if (!isOtherKey(key, keyAmong(entries))) await this.#results.forget(api, entries);
      }
      return changed;
    };
    const entry = await store.update(api, key, change, known);
    // Otherwise a group and its copy would tell each other to forget for ever.
    const isEcho = !existed && arrivals.every(({ message }) => message.kind === "forget");
    if (entry !== undefined && !isEcho) await this.#finish(api, entry);
    return arrivals.map(() => existed);
  });

  async #finish(api: JetStreamApi, entry: StateEntry<GroupState>): Promise<void> {
    const { store, name } = this.#queue;
    const { key, value } = entry;
    if (value.outbox === undefined) return;
    await this.#carryOut(api, { queue: name, key }, value.outbox);
    const finished = (state: GroupState | undefined): GroupState | undefined => {
      const next = state?.outbox && withoutEffects(state, value.outbox);
      // Otherwise this copy of the pending job would outlast the job's deletion.
      return next && { ...next, completed: next.outbox && next.completed };
    };
    await store.update(api, key, finished, entry);
  }
}

/**
 * Applies a message to its group. All that follows from it goes into the outbox.
 *
 * @param cancelledJobs receives a pending job of this queue that has a chosen id, if it is cancelled.
 */
function applied(
  state: GroupState,
  message: GroupMessage,
  now: number,
  cancelledJobs: CancelledJob[],
): GroupState {
  let { group } = state;
  const jobs: FollowUp[] = [];
  const toGroups: GroupMessage[] = [];
  applyMessages(
    {
      get: () => group,
      set: (changed) => {
        group = changed;
      },
      delete: () => {
        group = undefined;
      },
      add: (job) => jobs.push(job),
      forgetDone: (_, id, key) => cancelledJobs.push({ id, key }),
      forward: (next) => next !== message && toGroups.push(next) > 0,
    },
    [message],
    now,
  );
  const completed = jobs.length > 0 ? state.group : state.completed;
  return withEffects({ ...state, group, completed, receipts: group && state.receipts }, { jobs, toGroups });
}

function isLive({ group, outbox }: GroupState): boolean {
  return group !== undefined || outbox !== undefined;
}

function keyOf(id: string): string {
  return `${GROUP}.${toToken(id)}`;
}

function idIn(key: string): string {
  return fromToken(key.slice(key.lastIndexOf(".") + 1));
}
