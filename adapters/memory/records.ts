import {
  MAIN_RECORD,
  type QueueRecord,
  type RecordPage,
  type RecordQuery,
  type RecordSummary,
  type RecordWrite,
} from "../../src/broker.ts";
import { limitOf, pageOf, recordSummaryOf } from "../kit/records.ts";

interface Entry {
  readonly record: QueueRecord;
  readonly dueAt: number;
}

/** The records of one queue. */
export class MemoryRecords {
  readonly #entries = new Map<string, Entry>();
  /** When the first record is due. Undefined if that has to be found out again. */
  #dueAt: number | undefined = Infinity;

  read(query: RecordQuery, now: number): RecordPage {
    const entry = (name: string): Entry => this.#entries.get(name) as Entry;
    if (query.kind === "named")
      return {
        records: query.names.flatMap((name) => this.#entries.get(name)?.record ?? []),
        hasMore: false,
      };
    const all = [...this.#entries.keys()];
    const names =
      query.kind === "range"
        ? all.filter((name) => name > query.after && name < query.before).sort()
        : all.filter((name) => entry(name).dueAt <= now).sort((a, b) => entry(a).dueAt - entry(b).dueAt);
    return pageOf(names, (name) => entry(name).record, limitOf(query));
  }

  write(writes: readonly RecordWrite[], now: number): boolean {
    if (writes.some(({ name, ifVersion }) => this.#entries.get(name)?.record.version !== ifVersion))
      return false;
    this.put(writes, now);
    return true;
  }

  put(writes: readonly Omit<RecordWrite, "ifVersion">[], now: number): void {
    for (const { name, version, value, dueInMs = Infinity } of writes) {
      if (Math.min(dueInMs, this.#entries.get(name)?.dueAt ?? Infinity) !== Infinity) this.#dueAt = undefined;
      if (value === undefined) this.#entries.delete(name);
      else this.#entries.set(name, { record: { name, version, value }, dueAt: now + dueInMs });
    }
  }

  /** When the first record is due. */
  get dueAt(): number {
    this.#dueAt ??= [...this.#entries.values()].reduce(
      (first, { dueAt }) => Math.min(first, dueAt),
      Infinity,
    );
    return this.#dueAt;
  }

  summary(pausedUntil: number, now: number): RecordSummary | undefined {
    if (this.#entries.size === 0) return undefined;
    return recordSummaryOf(
      this.#entries.get(MAIN_RECORD)?.record.version,
      Math.max(this.dueAt, pausedUntil) - now,
    );
  }
}
