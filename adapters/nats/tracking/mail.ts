/**
 * Delivers the messages between parents and children. Both always have records.
 *
 * @module
 */
import { GONE } from "../../../src/broker.ts";
import { hashOf } from "../../kit/core.ts";
import { fittedAnswer, type SentMessage } from "../../kit/messages.ts";
import { batched } from "../connection/batched_requests.ts";
import type { JetStreamApi } from "../connection/jetstream_api.ts";
import type { NatsQueueState } from "../queue_state.ts";
import { cancelled, hasEnded, isSettling, type JobRecord, withSignal, woken } from "./record.ts";
import type { JobEntry, JobRecords } from "./record_store.ts";

interface Answer {
  readonly effectId: string;
  readonly message: SentMessage & { readonly kind: "answer" };
}

export class Mail {
  readonly #queue: NatsQueueState;
  readonly #records: JobRecords;

  constructor(queue: NatsQueueState, records: JobRecords) {
    this.#queue = queue;
    this.#records = records;
  }

  /** Returns the reply to send, if there is one. */
  async deliver(api: JetStreamApi, effectId: string, message: SentMessage): Promise<SentMessage | undefined> {
    const { queue, id, sender } = message;
    if (message.kind === "answer") return this.#answer(api, id, { effectId, message });
    const [entry] = await this.#withId(api, id);
    const record = entry?.value;
    if (message.kind === "cancel") {
      if (entry)
        await this.#records.change(api, entry, (one) => (hasEnded(one) ? one : cancelled(one, queue)));
      return undefined;
    }
    if (message.kind === "revive" && entry !== undefined && !hasEnded(entry.value)) {
      await this.#records.change(api, entry, (one) => (one.state === "dead" ? woken(one) : one));
      return undefined;
    }
    // A job that is settling has its own answer on the way.
    const isGone = record === undefined || (rankOf(record) > 0 && !isSettling(record));
    return isGone ? { ...sender, kind: "answer", value: GONE, sender: { queue, id } } : undefined;
  }

  /** Children that end together answer in one write. */
  readonly #answer = batched<Answer, undefined>(async (api, id, answers) => {
    const entries = (await this.#withId(api, id)).filter(({ value }) => !hasEnded(value));
    const parentOf = ({ message: { sender } }: Answer): JobEntry | undefined =>
      entries.find(({ value }) => value.children?.some((child) => child.id === sender.id)) ?? entries[0];
    for (const [entry, own] of Map.groupBy(answers, parentOf))
      if (entry !== undefined)
        await this.#records.change(api, entry, (record) => own.reduce(withAnswer, record));
    return [];
  });

  /** Returns jobs that can still run first, then dead letters. */
  async #withId(api: JetStreamApi, id: string): Promise<JobEntry[]> {
    let entries = await this.#records.withId(api, id);
    if (entries.length === 0) {
      await this.#queue.store.catchUp(api);
      entries = await this.#records.withId(api, id);
    }
    return entries.sort((a, b) => rankOf(a.value) - rankOf(b.value));
  }
}

function rankOf(record: JobRecord): number {
  return hasEnded(record) ? 2 : record.state === "dead" ? 1 : 0;
}

function withAnswer(record: JobRecord, { effectId, message }: Answer): JobRecord {
  const { answers = [], signals = [] } = record;
  const hash = hashOf(effectId);
  if (hasEnded(record) || answers.includes(hash)) return record;
  return withSignal(
    { ...record, answers: [...answers, hash] },
    fittedAnswer(signals, [message.sender.id, message.value]),
  );
}
