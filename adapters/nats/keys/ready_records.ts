/**
 * The records of the last jobs that this client has taken out of their lines. If it claims such a job, it need
 * not read the record first. Its takeover is a compare-and-set, so an outdated record only causes a conflict.
 *
 * @module
 */
import { type Identity, isSameLocation } from "../messages/identity.ts";
import type { StateEntry } from "../state/store.ts";
import { type JobRecord, jobRecordKey } from "../tracking/record.ts";

const MAX_RECORDS = 512;

export function mayBeLarge(record: JobRecord | undefined): boolean {
  return (record?.saved ?? record?.signals) !== undefined;
}

export class ReadyRecords {
  readonly #entries = new Map<string, () => Promise<StateEntry<JobRecord> | undefined>>();

  /** Call before the job's copy is stored, because its delivery can come before the server's reply. */
  add(key: string, writing: Promise<StateEntry<JobRecord> | undefined>): void {
    const written = writing.catch(() => undefined);
    this.#set(key, () => written);
  }

  /** Like `add`, for a record that is still in the line. Resolves when a takeover has taken it. */
  offer(entry: StateEntry<JobRecord>): Promise<void> {
    return new Promise((resolve) =>
      this.#set(entry.key, async () => {
        resolve();
        return entry;
      }),
    );
  }

  #set(key: string, take: () => Promise<StateEntry<JobRecord> | undefined>): void {
    const [oldest] = this.#entries.keys();
    if (oldest !== undefined && this.#entries.size >= MAX_RECORDS) this.#entries.delete(oldest);
    this.#entries.set(key, take);
  }

  /** Returns the record of a delivered message once, after its write has ended. */
  async take(identity: Identity): Promise<StateEntry<JobRecord> | undefined> {
    const key = jobRecordKey(identity);
    const take = this.#entries.get(key);
    this.#entries.delete(key);
    const entry = await take?.();
    const { state, message, move, turn = 0 } = entry?.value ?? {};
    const isOffered = message?.isInLine && identity.turn === turn + 1;
    const isEntered = state === "ready" && isSameLocation(message, identity.location);
    return move === undefined && (isOffered || isEntered) ? entry : undefined;
  }
}
