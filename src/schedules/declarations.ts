/**
 * Keeps a queue's records in step with the schedules that one worker declares. `manifest.ts` has the rules.
 *
 * @module
 */
import { MAIN_RECORD, type QueueRecord } from "../broker.ts";
import { isManifest } from "../job/paused_keys/store.ts";
import {
  DECLARED_SCHEDULES,
  isForgotten,
  nameInRecord,
  readScheduleEntry,
  removed,
  type ScheduleTemplate,
} from "./entry.ts";
import { type Manifest, nextStep, type Phase, versionPrefix } from "./manifest.ts";
import { replace } from "./replace.ts";
import { assertRunnable } from "./runnable.ts";
import type { ScheduleChange, ScheduleStore } from "./store.ts";
import { adoptAll } from "./stored_as_jobs.ts";

/** The schedules that a worker declares for a queue. */
export interface Declared {
  readonly digest: string;
  /** By the names of their records. */
  readonly templates: ReadonlyMap<string, ScheduleTemplate>;
}

interface DeclarationsOptions {
  readonly phase: Phase;
  /**
   * True if the caller is no worker. The manifest is then due at once. That wakes a sleeping Durable Object,
   * whose code may be newer.
   */
  readonly wakes: boolean;
  readonly onRemoved: (name: string) => void;
}

export class Declarations {
  readonly #store: ScheduleStore;
  readonly #declared: Declared;
  readonly #options: DeclarationsOptions;
  #phase: Phase;
  /** The version of the manifest that was last read or written. */
  #seen: string | undefined;
  /** When to read the manifest even if it has not changed, in Unix milliseconds. */
  syncAt = 0;

  constructor(store: ScheduleStore, declared: Declared, options: DeclarationsOptions) {
    for (const template of declared.templates.values()) assertRunnable(store.queue, template);
    this.#store = store;
    this.#declared = declared;
    this.#options = options;
    this.#phase = options.phase;
  }

  /** False if a queue without a manifest can stay so: there is no schedule to store, and none to adopt. */
  get needsManifest(): boolean {
    return this.#declared.templates.size > 0 || !this.#store.queue.lacksJobIndex;
  }

  /** Returns the declared schedules among these records. Reads them only if they may not be this worker's. */
  async among(names: readonly string[]): Promise<ReadonlySet<string>> {
    if (this.#isOwn(this.#seen)) return new Set(names.filter((name) => this.#declared.templates.has(name)));
    const records = [...(await this.#store.named(names)).values()];
    return new Set(records.flatMap((record) => (readScheduleEntry(record).isRemoved ? [] : record.name)));
  }

  /** True if a queue with this version of the manifest follows this worker's declarations. */
  #isOwn(version: string | undefined): boolean {
    return version?.startsWith(versionPrefix(this.#declared)) ?? !this.needsManifest;
  }

  /** Call with the manifest's version that a claim reported. Returns true if `sync` has work to do. */
  notice(version: string | undefined): boolean {
    if (this.#isOwn(version)) {
      this.#phase = "running";
      this.#seen = version;
      this.syncAt = Number.POSITIVE_INFINITY;
    }
    return version !== this.#seen || this.#store.platform.wallNow() >= this.syncAt;
  }

  /** @param isAbsent True if the queue is known to have no manifest, which saves a request. */
  async sync(isAbsent = false): Promise<void> {
    this.syncAt = 0;
    let manifest = await this.#read(isAbsent);
    for (;;) {
      const step = nextStep(manifest, this.#declared.digest, this.#phase, this.#store.platform.wallNow());
      if (step.kind === "wait") {
        this.#phase = "running";
        this.syncAt = step.until;
        return;
      }
      const writing =
        step.kind === "write" ? this.#write([], step.manifest) : this.#declarePage(step.manifest);
      manifest = (await writing) ?? (await this.#read(false));
    }
  }

  async #read(isAbsent: boolean): Promise<Manifest> {
    const main = isAbsent ? undefined : (await this.#store.named([MAIN_RECORD])).get(MAIN_RECORD);
    this.#seen = main?.version;
    if (isManifest(main)) return JSON.parse(main.value);
    await adoptAll(this.#store);
    // Writes the manifest at once.
    // Otherwise a drain that runs out of requests leaves the next one to search again.
    return (await this.#write([], { history: [] })) ?? (await this.#read(false));
  }

  /**
   * Each write includes the manifest, so it fails once another version has taken over. Returns the manifest,
   * or undefined after a conflict.
   */
  async #write(changes: readonly ScheduleChange[], manifest: Manifest): Promise<Manifest | undefined> {
    const wakes = this.#options.wakes && manifest.history.length > 1;
    const main = this.#store.manifestChange(this.#seen, manifest, wakes ? 0 : undefined);
    if (!(await this.#store.write([...changes, main]))) return undefined;
    this.#seen = main.write.version;
    return manifest;
  }

  /** Compares the next page of records with the declarations, and writes the differences. */
  async #declarePage(manifest: Manifest): Promise<Manifest | undefined> {
    const { templates } = this.#declared;
    const { after = DECLARED_SCHEDULES.after, isReturning } = manifest;
    const page = await this.#store.read({ kind: "range", ...DECLARED_SCHEDULES, after });
    const end = page.hasMore ? page.records.at(-1)?.name : undefined;
    const records = new Map(page.records.map((record) => [record.name, record]));
    const own = [...templates.keys()].filter((name) => name > after && name <= (end ?? name));
    const names = [...new Set([...records.keys(), ...own])].sort();
    const changes = names.flatMap((name) => this.#changeOf(name, records.get(name), isReturning) ?? []);
    const batches = changes.length === 0 ? [[]] : [...this.#store.batches(changes)];
    for (const batch of batches) {
      const done = batch === batches.at(-1) ? end : batch.at(-1)?.write.name;
      if ((await this.#write(batch, { ...manifest, after: done })) === undefined) return undefined;
      this.#phase = "running";
      for (const { name, value } of batch.map(({ write }) => write))
        if (value !== undefined && !templates.has(name)) this.#options.onRemoved(nameInRecord(name));
    }
    return { ...manifest, after: end };
  }

  #changeOf(name: string, record: QueueRecord | undefined, isReturning = false): ScheduleChange | undefined {
    const template = this.#declared.templates.get(name);
    const old = record && readScheduleEntry(record);
    const now = this.#store.platform.wallNow();
    if (old && !template && isForgotten(old, now)) return this.#store.change(name, record.version, undefined);
    if (template?.version === (old?.isRemoved ? undefined : old?.version)) return undefined;
    const entry = template
      ? replace(old, { ...template, isDeclared: true }, now, isReturning)
      : old && removed(old, now);
    return this.#store.change(name, record?.version, entry);
  }
}
