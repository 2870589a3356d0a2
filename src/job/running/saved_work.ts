/**
 * The work that a handler saves with its job: results of steps, progress and notes.
 *
 * @module
 */

import { jsonOf } from "../../define/json.ts";
import { type JobFailure, TooLargeError } from "../../errors.ts";
import { MAX_EARLIER_FAILURES, MAX_EARLIER_LENGTH } from "../past_attempts.ts";
import type { Chunk, JobNote, Overrun, Saved, StepRecord } from "../saved.ts";
import type { Output } from "../streams/output.ts";
import type { Work } from "./engine.ts";
import type { JobSize } from "./job_size.ts";
import { type SavedFields, SavedText, type TextSave } from "./saved_text.ts";

/** The most characters of a job's results, progress and notes. */
const MAX_SAVED = 250_000;
/** The most characters of the names and records of its steps. */
const MAX_RECORDS = 600_000;
const MAX_NOTES = 20;
const MAX_NOTE_LENGTH = 500;
const MAX_STACK_LENGTH = 2_000;

const GO_ON = "go on in a new job: call job.enqueue, and return";

/** A step's result as it is saved. */
export interface EncodedResult {
  readonly json: string;
  /** True if it holds an error, a map, a set, bytes, a stream or a number that is not finite. */
  readonly isTagged: boolean;
}

type KeyedRecord = readonly [string, StepRecord];

/** A step that waits until the broker has this version. */
interface WaitingStep extends PromiseWithResolvers<void> {
  readonly version: number;
}

export class SavedWork implements Work {
  readonly #jobId: string;
  readonly #text: SavedText;
  /** Undefined if the broker has no limit of its own. */
  readonly #size: JobSize | undefined;
  /** The steps of earlier attempts in their order, by outer step. */
  readonly #earlier: ReadonlyMap<string | undefined, readonly KeyedRecord[]>;
  readonly #wereUnordered: readonly string[];
  /** The characters of each part. */
  #lengths: Readonly<Record<"results" | "progress" | "notes" | "records", number>>;
  #lastOrder: number;
  #waiting: WaitingStep[] = [];
  #stopped: Error | undefined;

  /** The job's free attempts if this run is killed after a step. Undefined outside drains. */
  readonly #freeIfKilled: number | undefined;
  hasNewStep = false;
  /** True if the broker has delivered saved steps, or confirmed a save of this run. */
  wasStored: boolean;

  constructor(jobId: string, text?: string, freeIfKilled?: number, size?: JobSize, newDraft?: () => string) {
    this.#freeIfKilled = freeIfKilled;
    this.#jobId = jobId;
    this.#size = size;
    this.#text = new SavedText(text, size?.roomBytes, newDraft);
    const { results, records, fields } = this.#text;
    this.wasStored = records.size > 0;
    const earlier = [...records].sort(([, a], [, b]) => a.order - b.order);
    this.#earlier = Map.groupBy(earlier, ([, { outer }]) => outer);
    this.#lastOrder = earlier.at(-1)?.[1].order ?? 0;
    this.#wereUnordered = fields.unordered ?? [];
    this.#lengths = {
      results: [...results.values()].reduce((sum: number, result) => sum + lengthOf(result), 0),
      records: earlier.reduce((sum, [key, record]) => sum + key.length + lengthOf(record), 0),
      progress: lengthOf(fields.progress),
      notes: lengthOf(fields.notes),
    };
  }

  get #saved(): SavedFields {
    return this.#text.fields;
  }

  /** The text to save, or undefined if the broker has it. */
  get unsaved(): string | undefined {
    return this.#text.unsaved;
  }

  /** The job that follows when all jobs of this one's group are done. */
  get group(): Saved["group"] {
    return this.#saved.group;
  }

  /** True if a step waits until the broker has its result. */
  get hasWaitingStep(): boolean {
    return this.#waiting.length > 0;
  }

  nextSave(canAppend: boolean): TextSave {
    return this.#text.nextSave(canAppend);
  }

  lastSave(canAppend: boolean): ReturnType<SavedText["lastSave"]> {
    return this.#text.lastSave(canAppend);
  }

  confirm(save: TextSave): void {
    this.#text.confirm(save);
    this.wasStored = true;
    const waiting = this.#waiting;
    this.#waiting = waiting.filter(({ version }) => version > save.version);
    for (const step of waiting) if (step.version <= save.version) step.resolve();
  }

  /** Call when the job must not go on. Its running steps throw. Their results are sent with the verdict. */
  stop(reason: Error): void {
    this.#stopped ??= reason;
    for (const step of this.#waiting.splice(0)) step.reject(reason);
  }

  /** Resolves when the broker has stored something now. Rejects if another worker has the job. */
  async assertHeld(store: () => void): Promise<void> {
    this.#add({});
    await this.untilStored(store);
  }

  /** Resolves when the broker has all changes so far. */
  async untilStored(store: () => void): Promise<void> {
    if (this.#stopped !== undefined) throw this.#stopped;
    const step: WaitingStep = { version: this.#text.version, ...Promise.withResolvers() };
    this.#waiting.push(step);
    store();
    await step.promise;
  }

  get records(): ReadonlyMap<string, StepRecord> {
    return this.#text.records;
  }

  /** Returns the steps that an outer step, or the handler, called in earlier attempts. */
  earlierSteps(outer: string | undefined): readonly KeyedRecord[] {
    return this.#earlier.get(outer) ?? [];
  }

  get lastOrder(): number {
    return this.#lastOrder;
  }

  hasResult(key: string): boolean {
    return this.#text.results.has(key);
  }

  resultOf(key: string): EncodedResult {
    const { results, records } = this.#text;
    return { json: JSON.stringify(results.get(key)), isTagged: records.get(key)?.isTagged ?? false };
  }

  /** @throws {TooLargeError} if the job has no room for it. */
  addStep(key: string, given: Omit<StepRecord, "order">, result?: EncodedResult): void {
    const failed = this.records.get(key);
    const record: StepRecord = {
      order: this.#lastOrder + 1,
      isTagged: result?.isTagged || undefined,
      formerNext: failed?.formerNext,
      mustFail: failed?.mustFail,
      stuck: failed?.stuck,
      ...given,
    };
    const what = `the ${result ? "result" : "error"} of step ${key}`;
    this.#size?.add(what, this.#text, [key, record, result && [key, JSON.parse(result.json)]], failed);
    this.#makeRoom(what, {
      results: this.#lengths.results + (result?.json.length ?? 0),
      records: this.#lengths.records + lengthOf(record) + (failed ? -lengthOf(failed) : key.length),
    });
    this.#lastOrder = record.order;
    this.#text.setRecord(key, record);
    if (result === undefined) return;
    this.#text.results.set(key, JSON.parse(result.json));
    this.markProgress();
  }

  amendStep(key: string, change: Partial<StepRecord>): void {
    this.#text.setRecord(key, { ...(this.records.get(key) as StepRecord), ...change });
  }

  /** Makes a step run again. Call only just before a verdict, because a save cannot remove anything. */
  removeStep(key: string): void {
    this.#text.records.delete(key);
    this.#text.results.delete(key);
    this.#text.hasRemoval = true;
    this.#add({});
  }

  get waiting(): Pick<Saved, "waits" | "suspension" | "sent"> {
    return this.#saved;
  }

  /** Call only just before a verdict, which has to store this together with its own effects. */
  setWaiting(change: SavedWork["waiting"]): void {
    this.#add(change);
  }

  /** Call when the job has done something that a later run does not repeat. */
  markProgress(): void {
    if (this.hasNewStep) return;
    this.hasNewStep = true;
    const { freeAttempts, longRuns, wholeBudgets, overranAfterMs, overranAfterRequests } = this.#saved;
    // An appended line cannot remove a field, so these become 0.
    this.#add({
      freeAttempts: this.#freeIfKilled ?? freeAttempts,
      longRuns: longRuns && 0,
      wholeBudgets: wholeBudgets && 0,
      overranAfterMs: overranAfterMs && 0,
      overranAfterRequests: overranAfterRequests && 0,
    });
  }

  /** Notes that the order of these steps cannot be replayed. Returns false if that was known. */
  addUnordered(path: string): boolean {
    const { unordered = [] } = this.#saved;
    if (unordered.includes(path)) return false;
    this.#add({ unordered: [...unordered, path] });
    return true;
  }

  /** True if an earlier attempt has noted that. */
  wasUnordered(path: string): boolean {
    return this.#wereUnordered.includes(path);
  }

  setProgress(progress: unknown): void {
    const json = jsonOf("The progress", progress) ?? "null";
    this.#size?.add("the progress", this.#text, progress, this.#saved.progress);
    this.#makeRoom("the progress", { progress: json.length });
    this.#add({ progress: JSON.parse(json) });
  }

  /** Adds to the output. Returns true if that needs a save. */
  write(...chunk: Chunk): boolean {
    this.#text.beginOutput().write(chunk, (added) => this.#size?.add("more text", this.#text, added));
    return this.#text.hasUnsentOutput;
  }

  get output(): Output | undefined {
    return this.#text.output;
  }

  get hasUnsavedDraft(): boolean {
    return this.#text.hasUnsavedDraft;
  }

  get unsavedText(): Work["unsavedText"] {
    return this.#text.unsavedText;
  }

  /** True if the job has text or progress, which a browser may follow. */
  get hasStream(): boolean {
    return this.output !== undefined || this.#saved.progress !== undefined;
  }

  /** True if the job has used much of a drain's budget in vain, since its last finished step. */
  get hadLongRun(): boolean {
    return (this.#saved.longRuns ?? 0) > 0;
  }

  /** True if the handler is on its way back to the wait that has woken it. */
  isReturning(lastStep: number): boolean {
    if (this.#saved.suspension === undefined) return false;
    return lastStep <= (this.earlierSteps(undefined).at(-1)?.[1].order ?? 0);
  }

  /** True if such a handler has written this note before. */
  repeatsNote(text: string, lastStep: number): boolean {
    const { notes = [] } = this.#saved;
    if (!this.isReturning(lastStep)) return false;
    return notes.length === MAX_NOTES || notes.some((note) => note.text === text.slice(0, MAX_NOTE_LENGTH));
  }

  addNote(note: JobNote): void {
    const cut = { ...note, text: note.text.slice(0, MAX_NOTE_LENGTH) };
    const notes = [...(this.#saved.notes ?? []), cut].slice(-MAX_NOTES);
    this.#size?.add("a note", this.#text, notes, this.#saved.notes);
    this.#makeRoom("a note", { notes: lengthOf(notes) });
    this.#add({ notes });
  }

  setFailure(failure: JobFailure): void {
    const { stack } = failure;
    const cut = stack === undefined ? failure : { ...failure, stack: stack.slice(0, MAX_STACK_LENGTH) };
    const { failure: last, failures = [] } = this.#saved;
    if (last === undefined) return this.#add({ failure: cut });
    const { attempt, at, message, triedSince } = last;
    const earlier = [...failures, { attempt, at, message: message.slice(0, MAX_EARLIER_LENGTH) }];
    this.#add({ failure: { ...cut, triedSince }, failures: earlier.slice(-MAX_EARLIER_FAILURES) });
  }

  /** Tells a job that waits for a free retry from one that was enqueued with a delay. */
  setTried(): void {
    if ((this.#saved.failure ?? this.#saved.failures) === undefined) this.#add({ failures: [] });
  }

  setTriedSince(triedSince: number): void {
    const { failure } = this.#saved;
    if (failure !== undefined) this.#add({ failure: { ...failure, triedSince } });
  }

  /**
   * Call when the job becomes a dead letter, so that a redrive starts a new span.
   *
   * @param at when its last attempt ended. Undefined if it had attempts left, or that one had no verdict.
   */
  endTries(at: number | undefined): void {
    const { failure } = this.#saved;
    const since = failure?.triedSince;
    if (!failure || (since ?? failure.triedMs) === undefined) return;
    const triedMs = since === undefined || at === undefined ? undefined : Math.max(0, Math.round(at - since));
    this.#add({ failure: { ...failure, triedSince: undefined, triedMs } });
  }

  /** Call when the run has a verdict, and so was not killed. */
  setFreeAttempts(count: number): void {
    if (count !== (this.#saved.freeAttempts ?? 0)) this.#add({ freeAttempts: count });
  }

  setOverran(overrun: Overrun): void {
    this.#add(overrun);
  }

  /** Counts a run that used half a budget or more in vain. Returns how many there were. */
  addLongRun(): number {
    const longRuns = (this.#saved.longRuns ?? 0) + 1;
    this.#add({ longRuns });
    return longRuns;
  }

  /** Counts an attempt that used up a drain's whole budget. Returns how many there were. */
  addWholeBudget(): number {
    const wholeBudgets = (this.#saved.wholeBudgets ?? 0) + 1;
    this.#add({ wholeBudgets });
    return wholeBudgets;
  }

  /** Call when the job becomes a dead letter, so that a redrive starts these counts again. */
  forgetBudgets(): void {
    if (this.#saved.longRuns || this.#saved.wholeBudgets) this.#add({ longRuns: 0, wholeBudgets: 0 });
  }

  setDead(): void {
    this.#add({ wasDead: true });
  }

  /** The child of a run becomes a dead letter. */
  setDeadChild(diedAfterSignals: number): void {
    this.#add({ diedAfterSignals });
  }

  /** Adds something short, however much is saved already. */
  #add(change: SavedFields): void {
    this.#text.change(change);
  }

  #makeRoom(what: string, change: Readonly<Record<string, number>>): void {
    const lengths = { ...this.#lengths, ...change };
    const saved = lengths.results + lengths.progress + lengths.notes;
    if (saved > MAX_SAVED) {
      throw new TooLargeError(
        `Cannot save ${what} of job ${this.#jobId}: after ${this.records.size} steps it would have ${saved} characters saved, and ${MAX_SAVED} are allowed. Store large data elsewhere and save a reference to it. If the steps are many, ${GO_ON}`,
      );
    }
    if (lengths.records > MAX_RECORDS) {
      throw new TooLargeError(
        `Cannot save ${what} of job ${this.#jobId}: it has too many steps. The names, errors and follow-ups of its ${this.records.size} steps and waits would have ${lengths.records} characters, and ${MAX_RECORDS} are allowed. Before it gets there, ${GO_ON}`,
      );
    }
    this.#lengths = lengths;
  }
}

function lengthOf(value: unknown): number {
  return JSON.stringify(value)?.length ?? 0;
}
