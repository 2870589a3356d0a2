/**
 * Makes each event of a group's members count once, although its sender may repeat it.
 *
 * A group cannot list 100,000 events, so it forgets those that have left their sender's outbox. A slow client
 * may still repeat one of these. So once a group has forgotten events, a writer checks that its own are still
 * in their outboxes. If the group forgets more after that check, the write conflicts, and it checks again.
 *
 * @module
 */
import type { JetStreamApi } from "../connection/jetstream_api.ts";
import type { StateStore } from "../state/store.ts";
import type { HasOutbox, Sender } from "./outbox.ts";

/** A group forgets events when it lists more than this. */
const MAX_LISTED = 64;

export interface Receipt extends Sender {
  /** The id of the effect, followed by a suffix if that has several events. */
  readonly id: string;
}

export interface Receipts {
  readonly listed: readonly Receipt[];
  /** How often some were forgotten. */
  readonly epoch: number;
}

/** The checks of one change to a group, which may take several tries. */
export class CountedOnce {
  readonly #api: JetStreamApi;
  readonly #storeOf: (queue: string) => StateStore;
  /** The ids of the events that have left their outboxes. */
  readonly #finished = new Set<string>();
  #checkedEpoch = 0;
  #hasCheckedListed = false;

  constructor(api: JetStreamApi, storeOf: (queue: string) => StateStore) {
    this.#api = api;
    this.#storeOf = storeOf;
  }

  /** Returns the events that have not counted yet, and the receipts to store with their counts. */
  async sift(
    events: readonly Receipt[],
    { listed, epoch }: Receipts = { listed: [], epoch: 0 },
  ): Promise<{ readonly fresh: Set<string>; readonly receipts: Receipts }> {
    const forgets = listed.length > MAX_LISTED && !this.#hasCheckedListed;
    await this.#check([...(epoch === this.#checkedEpoch ? [] : events), ...(forgets ? listed : [])]);
    this.#checkedEpoch = epoch;
    this.#hasCheckedListed ||= forgets;
    const known = new Set([...this.#finished, ...listed.map(({ id }) => id)]);
    const fresh = events.filter(({ id }) => !known.has(id));
    const kept = listed.filter(({ id }) => !this.#finished.has(id));
    return {
      fresh: new Set(fresh.map(({ id }) => id)),
      receipts: { listed: [...kept, ...fresh], epoch: kept.length < listed.length ? epoch + 1 : epoch },
    };
  }

  async #check(receipts: readonly Receipt[]): Promise<void> {
    for (const [queue, own] of Map.groupBy(receipts, (receipt) => receipt.queue)) {
      const store = this.#storeOf(queue);
      await store.catchUp(this.#api);
      const checking = own.map(async ({ id, key }) => {
        const sender = await store.read<HasOutbox>(this.#api, key);
        if (!sender?.value.outbox?.some((effect) => id.startsWith(effect.id))) this.#finished.add(id);
      });
      await Promise.all(checking);
    }
  }
}
